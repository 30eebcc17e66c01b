"""Steps that back up the data, copy it, reset the copy in isolation and install it."""

from collections.abc import Iterable
from dataclasses import KW_ONLY, dataclass
from typing import ClassVar

from fleetrecover import limits
from fleetrecover.etcd.log import Append
from fleetrecover.facts import Definition
from fleetrecover.language import _
from fleetrecover.runtime import LOOPBACK, Runtime
from fleetrecover.shell import actions, bump
from fleetrecover.shell.base import Action
from fleetrecover.shell.distributions import restore_bootstrap_files
from fleetrecover.shell.etcdctl import Etcdctl
from fleetrecover.steps.base import ActionStep, Explained, Step, build_explanation


def remove_isolated_actions(step: Step, rt: Runtime, names: Iterable[str]) -> tuple[Action, ...]:
    """Return the actions that remove containers left by an interrupted run, so that none runs on a copy that is changed."""
    return tuple(rt.remove(name, step.paths.run).with_outline() for name in names)


def format_bump_commands(step: Step, rt: Runtime, container: str, part: str, boot: str) -> tuple[str, ...]:
    """Return the commands that raise the revision of a booted copy, as a plan shows them. `boot` starts it again."""
    content = bump.hash_unleased_keys(Etcdctl(rt, container, LOOPBACK, anonymous=True)).command.display_text.strip()
    remove = rt.remove(container, step.paths.run).command.display_text
    return content, remove, bump.describe_database_patch(step.paths, part), boot, content


@dataclass(frozen=True)
class BackUpData(ActionStep):
    """Move all of the node's data into the run's directory. `part` is original/, or discarded-ID/ after a failed join."""

    code: ClassVar[str] = "KeepData"
    words: ClassVar[str] = _("back up the data")
    tasks: ClassVar[tuple[str, ...]] = ("keep-data",)

    part: str = "original"

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        return (actions.move_data_to_backup(rt.in_use_guard, self.paths, self.data, self.part),)

    def explain(self, rt: Runtime) -> Explained:
        return self.explain_actions(
            _("move the contents of the data directory to {path}", path=self.paths.path_of(self.part)),
            _("no etcd is using the data"),
            _("the backup exists and the data directory is empty"),
            rt=rt,
        )

    def describe_result(self) -> str:
        return self.paths.path_of(self.part)


@dataclass(frozen=True)
class ProbeReflink(ActionStep):
    """Check that the node's filesystem can make reflink copies, before anything is stopped."""

    words: ClassVar[str] = _("check reflink support")
    tasks: ClassVar[tuple[str, ...]] = ("fence",)

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        return (actions.probe_reflink(self.paths),)

    def explain(self, rt: Runtime) -> Explained:
        title = _("check reflink support, because there is no space for a full copy")
        return self.explain_actions(title, after=_("a reflink copy succeeds"), rt=rt)

    def describe_result(self) -> str:
        return _("reflinks supported")


@dataclass(frozen=True)
class KeepElsewhere(ActionStep):
    """Back up the data to `--work-dir` and compare it byte by byte. The data in place becomes the working copy.

    `work` is the real path of that directory, and `need` is in bytes.
    """

    words: ClassVar[str] = _("back up the data to the work directory")
    tasks: ClassVar[tuple[str, ...]] = ("keep-data",)
    passing: ClassVar[bool] = True

    work: str
    need: int
    isolated_containers: tuple[str, ...] = ()

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        did = actions.back_up_to_work_dir(rt.in_use_guard, self.paths, self.data, work_dir=self.work, need=self.need)
        return (*remove_isolated_actions(self, rt, self.isolated_containers), did)

    def explain(self, rt: Runtime) -> Explained:
        return self.explain_actions(
            _("copy the data to {work} as the backup, and use the data in place as the working copy", work=self.work),
            _(
                "no etcd is using the data, and {work} has {need:,.0f} MB free plus a margin",
                work=self.work,
                need=self.need / 1e6,
            ),
            _("the copy matches byte for byte"),
            rt=rt,
        )

    def describe_result(self) -> str:
        return _("{need:,.1f} MB to {work}, verified byte for byte", need=self.need / 1e6, work=self.work)


@dataclass(frozen=True)
class CopyData(ActionStep):
    """Copy the backup and compare the copy byte by byte. `need` is in bytes; `reflink` requires a reflink copy.

    WAL segments before `first_segment` are not copied.
    """

    words: ClassVar[str] = _("copy and verify the data")
    tasks: ClassVar[tuple[str, ...]] = ("reset",)
    passing: ClassVar[bool] = True

    need: int
    reflink: bool = False
    isolated_containers: tuple[str, ...] = ()
    first_segment: str = ""

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        did = actions.make_working_copy(
            self.paths, self.data, need=self.need, reflink=self.reflink, first_segment=self.first_segment
        )
        return (*remove_isolated_actions(self, rt, self.isolated_containers), did)

    def explain(self, rt: Runtime) -> Explained:
        enough = _("{need:,.0f} MB plus a margin is free", need=self.need / 1e6)
        return self.explain_actions(
            _("make a working copy of the backup, which is only read"),
            _("the filesystem supports reflinks") if self.reflink else enough,
            _("the copy matches byte for byte"),
            rt=rt,
        )

    def describe_result(self) -> str:
        return _("{need:,.1f} MB, verified byte for byte", need=self.need / 1e6)


@dataclass(frozen=True)
class RaiseCommit(Step):
    """Advance the copy's commit index to its last entry, so that the reset keeps every entry.

    `append` also raises the Raft term. It is None if there is nothing to change.
    """

    words: ClassVar[str] = _("advance the commit index")
    tasks: ClassVar[tuple[str, ...]] = ("reset",)

    append: Append | None
    term: int
    last: int

    def explain(self, rt: Runtime) -> Explained:
        did = [actions.append_to_wal(self.paths, self.append)] if self.append else []
        did.append(actions.rename_run_subdir(self.paths, "partial", "work"))
        return build_explanation(
            _(
                "advance the commit index of the copy to its last entry: term {term}, index {last}",
                term=self.term,
                last=self.last,
            ),
            did,
            _("the WAL has only zeros after its end"),
            _("the copy's WAL, read again, ends at that entry and has that commit index"),
        )


@dataclass(frozen=True)
class ResetInIsolation(Step):
    """Reset the copy in a container without a network, query it, record the proof and stop it.

    With `bump`, the revision is raised by that much once the reset has applied the log. With `shrinks`, the database
    is compacted before that: afterwards it would take a write to allow a compaction, and NOSPACE allows none. With
    `boots_once`, the bumped copy is not booted again: the final verification compares its hash instead.
    """

    code: ClassVar[str] = "Quarantine"
    words: ClassVar[str] = _("reset the copy in isolation")
    tasks: ClassVar[tuple[str, ...]] = ("reset",)
    timeout: ClassVar[float] = limits.ISOLATED_BOOT

    spec: Definition
    container: str
    member_id: int
    min_revision: int
    ended: int = 0  # the term in which the original's log ends
    bump: int = 0
    shrinks: bool = False
    boots_once: bool = False
    lists_keys: bool = False  # with `boots_once`: the hash is that of a listing of the keys
    _: KW_ONLY
    last: int = 0  # the index at which the original's log ends
    term: int = 0  # the copy's raised term; 0 if an earlier attempt has prepared the copy

    def explain(self, rt: Runtime) -> Explained:
        etcdctl = " ".join(rt.exec(self.container, (), ("etcdctl",)))
        asked = f"{etcdctl} … endpoint health; endpoint status; member list"
        stop = rt.stop(self.container).command.display_text
        proves: tuple[str, ...] = (f"{asked}; endpoint hashkv", stop)
        raises = ""
        if self.boots_once:
            raises = _("; raise its revision by {bump:,}", bump=self.bump)
            hashed = "compact <its revision>; endpoint hashkv"
            if self.lists_keys:
                hashed = 'get --from-key --keys-only "" | sha256sum'
            proves = (f"{asked}; {hashed}", stop, bump.describe_database_patch(self.paths, "booted"))
        elif self.bump:
            raises = _("; raise its revision by {bump:,} and compare its keys", bump=self.bump)
            proves = (*format_bump_commands(self, rt, self.container, "booted", rt.shown(self.spec)), *proves)
        before = actions.rename_run_subdir(self.paths, "work", "booted")
        after = actions.rename_run_subdir(self.paths, "booted", "reset")
        remove = rt.remove(self.container, self.paths.run)
        commands = (
            before.command.display_text,
            rt.shown(self.spec),
            *([f"{etcdctl} … compact --physical <its revision>; defrag"] if self.shrinks else ()),
            *proves,
            _("write {path}", path=self.paths.proof_file),
            after.command.display_text,
            remove.command.display_text,
        )
        outline = [_("# etcd runs once on the copy, with --force-new-cluster and without a network")]
        if self.bump:
            outline.append(_("# then its revision is raised by {bump:,}", bump=self.bump))
        return Explained(
            _("reset the copy in isolation: no network, no restart policy") + raises,
            commands,
            _("only this isolated etcd has --force-new-cluster"),
            _(
                "one member ({member_id:x}), revision at least {min_revision}, content hash recorded",
                member_id=self.member_id,
                min_revision=self.min_revision,
            ),
            _("only the copy is changed"),
            outline=tuple(outline),
        )


@dataclass(frozen=True)
class InstallCopy(ActionStep):
    """Move the verified copy into the survivor's data directory."""

    code: ClassVar[str] = "Adopt"
    words: ClassVar[str] = _("install the verified copy")
    tasks: ClassVar[tuple[str, ...]] = ("reset",)
    isolated_containers: tuple[str, ...] = ()

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        did = actions.install_verified_copy(self.paths, self.data)
        return (*remove_isolated_actions(self, rt, self.isolated_containers), did)

    def explain(self, rt: Runtime) -> Explained:
        return self.explain_actions(
            _("install the verified copy in the data directory"),
            _("the data directory is empty"),
            _("the data is installed"),
            rt=rt,
        )

    def describe_result(self) -> str:
        return self.data


@dataclass(frozen=True)
class PutDataBack(ActionStep):
    """Move out the data that the run installed, and move the original back. A rename restores it byte for byte."""

    words: ClassVar[str] = _("restore the original data")

    server: str = ""  # the `server` directory of k3s or RKE2

    def actions(self, rt: Runtime) -> tuple[Action, ...]:
        files = (restore_bootstrap_files(rt.in_use_guard, self.paths, self.data, self.server),) if self.server else ()
        return (
            *files,
            actions.restore_original_data(rt.in_use_guard, self.paths, self.data),
        )

    def explain(self, rt: Runtime) -> Explained:
        return self.explain_actions(
            _("move the run's data out of the data directory, and the backup back in"),
            _("no etcd is using the data"),
            _("the original data is in the data directory"),
            rt=rt,
        )

    def describe_result(self) -> str:
        return self.data
