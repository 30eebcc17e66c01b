"""Changes of the member list, and the joiner that comes with one: each is looked at before it is asked for again."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import singledispatchmethod

from fleetrecover import limits
from fleetrecover import steps as s
from fleetrecover.apply.waiting import Asking, member_with
from fleetrecover.cluster.members import own_id
from fleetrecover.commands import actions, probes
from fleetrecover.commands.base import Action
from fleetrecover.commands.etcdctl import UNHEALTHY, Etcdctl
from fleetrecover.diagnosis.advice import to_give_url
from fleetrecover.diagnosis.rules.reachability import keeps_others_out
from fleetrecover.errors import (
    CommandFailed,
    FormatError,
    RemoteError,
)
from fleetrecover.etcd.etcdctl import parse_member_add
from fleetrecover.etcd.membership import Member, hex_id
from fleetrecover.remote import (
    MEMBER_ADD_POLICY,
    PROMOTE_POLICY,
)
from fleetrecover.survey.wal import read_remote_log


class Membership(Asking):
    """Does the steps that add, remove and promote members."""

    @singledispatchmethod
    def do(self, step: s.Step) -> str | None:
        """Do one step; returns what is worth telling of it."""
        done: str | None = super().do(step)
        return done

    @do.register
    def _(self, step: s.RemoveMember) -> str:
        if not self.is_member(step.leader, step.member_id):
            return "already gone"

        def gone() -> bool:
            return not self.is_member(step.leader, step.member_id)

        self.change(step, lambda ctl: ctl.remove(step.member_id), gone)
        return f"{step.member_name} ({step.member_id:x})"

    def change(
        self, step: s.AddMember | s.RemoveMember, action: Callable[[Etcdctl], Action], done: Callable[[], bool]
    ) -> str:
        """Add or remove a member through `step.leader`, or through the next voter if it keeps refusing; returns etcdctl's output.

        "unhealthy cluster" is the view of the member that is asked. It can hold a peer for inactive long after one failed
        request, while another voter accepts the same change.
        """
        voter, since, said = step.leader, self.clock(), ""

        def attempt() -> None:
            nonlocal voter, since, said
            asked = replace(step, node=voter, paths=self.paths_on(step, voter))
            try:
                said = self.act(asked, action(self.ctl(voter)), look=done).text
            except CommandFailed as error:
                if UNHEALTHY in f"{error.stderr} {error}" and self.clock() - since >= limits.NEXT_VOTER:
                    voter, since = self.next_voter(step, voter), self.clock()
                raise

        self.insist(MEMBER_ADD_POLICY, attempt, done)
        if voter != step.leader:  # the following steps read the member list there
            self.wait(done, what=f"{step.leader} to apply the change", timeout=limits.HEALTHY, host=step.leader)
        return said

    def next_voter(self, step: s.AddMember | s.RemoveMember, current: str) -> str:
        """The next host of the inventory that serves as a voter of the same cluster; `current` where there is no other."""
        listed = self.try_read(step.leader, self.ctl(step.leader).members()) or ()
        voters = {member.id for member in listed if not member.learner}
        if isinstance(step, s.RemoveMember):
            voters.discard(step.member_id)
        home = self.try_read(step.leader, self.ctl(step.leader).status())
        at = [node.name for node in self.survey.nodes].index(current)
        for node in (*self.survey.nodes[at + 1 :], *self.survey.nodes[:at]):
            if home is None or not node.accessible or not self.can_ask(node.name):
                continue
            status = self.try_read(node.name, self.ctl(node.name).status())
            if status is None or not status.leader or status.header.cluster_id != home.header.cluster_id:
                continue
            if status.header.member_id in voters:
                self.events.note(f'{current} keeps answering "{UNHEALTHY}"; asking {node.name} instead')
                return node.name
        return current

    @do.register
    def _(self, step: s.UpdateMember) -> str:
        def so() -> bool:
            listed = self.try_read(step.leader, self.ctl(step.leader).members()) or ()
            return any(m.id == step.member_id and set(m.peer_urls) == set(step.peer_urls) for m in listed)

        said = f"{step.member_name} ({step.member_id:x}) at {', '.join(step.peer_urls)}"
        if so():
            return f"{said} already"
        asked = replace(step, node=step.leader, paths=self.paths_on(step, step.leader))
        update = self.ctl(step.leader).update(step.member_id, step.peer_urls)
        self.insist(MEMBER_ADD_POLICY, lambda: self.act(asked, update, look=so), so)
        return said

    @do.register
    def _(self, step: s.AddMember) -> str:
        there = self.member_at(step.leader, step.peer_urls)
        if there is not None:
            self.refuse_other(step, there)
            return f"already a member ({there.id:x})"

        def there_now() -> bool:
            return self.member_at(step.leader, step.peer_urls) is not None

        try:
            said = self.change(
                step, lambda ctl: ctl.add(step.member_name, step.peer_urls, learner=step.learner), there_now
            )
        except CommandFailed as error:
            if UNHEALTHY in f"{error.stderr} {error}":
                error.hint = keeps_others_out(self.survey, self.known_members(step.leader)) or error.hint
            raise
        try:
            added: Member | None = parse_member_add(said).member
        except FormatError:  # the connection was lost before its answer came
            added = self.member_at(step.leader, step.peer_urls)
        return f"{'learner' if step.learner else 'voter'} {added.id:x}" if added else "added"

    def refuse_other(self, step: s.AddMember, there: Member) -> None:
        """Raise CommandFailed where the member that has the URL is another host's: it would never be this one's."""
        mine = self.survey.node(step.node)
        other = next((n.name for n in self.survey.nodes if n is not mine and own_id(n) == there.id), None)
        if other is not None:
            asked, home = self.survey.node(step.leader), self.survey.node(other).host
            given = to_give_url(self.survey, asked, there.id, step.peer_urls, home)
            raise CommandFailed(
                step.node,
                f"its peer URL {', '.join(step.peer_urls)} is that of member {there.id:x}, which runs on {other}",
                exit_code=1,
                hint=f"give that member the URL of {other}: {given}",
            )

    @do.register
    def _(self, step: s.Join) -> str:
        listed = self.known_members(step.leader)
        me = member_with(listed, step.peer_urls)
        if me is None:
            raise CommandFailed(step.node, f"{step.member_name} is not in the member list", exit_code=0)
        if not self.joining(step):
            cluster = labelled(listed, me, step.member_name)
            definition = self.rt(step.node).joiner(step.spec, name=step.name, initial_cluster=cluster)
            self.rt(step.node).check_no_force(definition)
            made = actions.ensure_data_dir(step.data, step.owner or None, step.mode or None, step.label, step.paths)
            gone = self.rt(step.node).remove(step.name, step.paths.run)
            self.launch(step, step.name, definition, before=[*s.together(step, self.rt(step.node)), made, gone])
        self._ctl[step.node] = self.rt(step.node).ctl_of(step.spec, step.name)
        self.await_joined(step, me)
        return f"started as {step.member_name}"

    def joining(self, step: s.Join) -> bool:
        """Whether the joining container of this run stands and runs."""
        state = self.read(step.node, self.rt(step.node).state(step.name))
        return state is not None and state.running and state.made_by == step.paths.run

    def await_joined(self, step: s.Join, me: Member) -> None:
        """Wait until the joiner has really started: its own log is there, and by that it is a member."""

        def started() -> bool | None:
            state = self.state(step.node, step.name)
            if state is not None and state.ended:
                raise CommandFailed(step.node, f"the joiner ended: {self.describe(step.node, step.name)}", exit_code=1)
            return self.has_own_log(step, me) or None

        self.wait(
            started,
            what=f"{step.member_name} to start",
            timeout=limits.JOINED,
            host=step.node,
            interval=limits.POLL_JOIN,
            longest=limits.POLL_JOIN,
            describe=lambda: self.describe(step.node, step.name),
        )

    def has_own_log(self, step: s.Join, me: Member) -> bool:
        """Whether the joiner's log lies on its disk and has the member in it, so that whatever starts there goes on as that.

        Its etcd says so itself a good deal later: only when its name was published.
        """
        reader, member = self.reader(step.node), f"{step.data}/member"
        try:
            log = read_remote_log(reader, reader.read(probes.member_files(member, step.paths.wal)))
        except (FormatError, RemoteError):
            return False
        return log.node_id == me.id and me.id in {each.id for each in log.configuration_at_end.members}

    @do.register
    def _(self, step: s.Promote) -> str:
        me = self.member_at(step.leader, step.peer_urls)
        if me is None:
            raise CommandFailed(step.node, "it is not in the member list any more", exit_code=0)
        if not me.learner:
            self.await_voter(step)
            return f"already a voter ({me.id:x})"
        asked = replace(step, node=step.leader, paths=self.paths_on(step, step.leader))

        def voting() -> bool:
            current = self.member_at(step.leader, step.peer_urls)
            return current is not None and not current.learner

        promote = self.ctl(step.leader).promote(me.id)
        check = self.failure_check(step.node, step.waits or self.container(step.node))

        def attempt() -> None:
            try:
                self.act(asked, promote, look=voting)
            except CommandFailed:
                check()  # a learner that has crashed never catches up
                raise

        self.insist(PROMOTE_POLICY, attempt, voting)
        self.await_voter(step)
        return f"voter {me.id:x}"

    def await_voter(self, step: s.Promote) -> None:
        """Wait until the new voter serves, so that it counts when the next one is made one."""
        if step.waits:
            self.wait_healthy(step.node, step.waits)

    # --- cleaning up after a join that failed ---

    def take_back_join(self, stage: s.Stage) -> None:
        """After a failed join: a learner that stays behind would block the next one, so it is removed again."""
        join = next((step for step in stage.steps if isinstance(step, s.Join)), None)
        add = next((step for step in stage.steps if isinstance(step, s.AddMember)), None)
        if join is None or add is None or not add.learner:
            return
        me = self.member_at(join.leader, join.peer_urls)
        if me is None or not me.learner:
            return
        self.events.note(f"{join.node} did not come in; its learner is removed again, so that the others can")
        remove = s.RemoveMember(
            join.leader,
            self.paths_on(join, join.leader),
            join.data,
            join.leader,
            me.id,
            join.member_name,
            "did not join",
        )
        self.step(remove)


def labelled(listed: Sequence[Member], me: Member, name: str) -> dict[str, str]:
    """The members for a joiner's `--initial-cluster`: name → peer URLs, separated by commas. `me` is called `name` there.

    etcd compares the URLs, and takes the names only to tell them apart: whoever has none, an odd one or another's (a copied disk
    brings its name along) is called by its id.
    """
    names = Counter([name, *(member.name for member in listed if member.id != me.id)])

    def label(member: Member) -> str:
        if member.id == me.id:
            return name
        plain = member.name and names[member.name] == 1 and not set(member.name) & set(",=")
        return member.name if plain else hex_id(member.id)

    return {label(member): ",".join(member.peer_urls) for member in listed}
