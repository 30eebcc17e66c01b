"""Script lines that give files to etcd's user by numeric id, and verify the result.

busybox's chown and chmod have no `--reference`, so owners and modes are read with `stat`. chown runs only where the
owner differs, because a filesystem may refuse it even when nothing would change.
"""

from fleetrecover.model import Script
from fleetrecover.shell.syntax import sh, sh_lines


def set_owner_var_from_path(path: str) -> Script:
    """Return the line that sets `$owner` to the uid:gid of `path`."""
    return sh(t"owner=$(stat -L -c %u:%g {path})")


def set_owner_var(owner: str, fallback_path: str) -> Script:
    """Return the line that sets `$owner` to `owner`, which is uid:gid or a login name of the host.

    A name that the host does not know (systemd's DynamicUser) gives the owner of `fallback_path`.
    """
    if ":" in owner:
        return sh(t"owner={owner}")
    return sh(
        t"owner=$(id -u {owner} 2>/dev/null):$(id -g {owner} 2>/dev/null) || {set_owner_var_from_path(fallback_path)}"
    )


def chown_and_verify(path: str, *, member: bool = False) -> Script:
    """Return the line that gives `path` to `$owner`, and exits if it has another owner afterwards.

    With `member`, the path is a member directory, and its subdirectories and their files are included.
    """
    files = t"{path} {path}/* {path}/*/*" if member else path
    has_it = t'[ "$(stat -L -c %u:%g {files} | sort -u)" = "$owner" ]'
    change = t'chown {t"-R " if member else t""}"$owner" {path}'
    return sh(
        t'{has_it} || {{ {change} && {has_it}; }} || {{ echo "cannot change the owner to $owner:" {path} >&2; exit 1; }}'
    )


def chown_data_dir(root: str, owner: str, fallback_path: str = "") -> list[Script]:
    """Return the lines that give new data, the directory `root` with its `member`, to `owner`.

    If `owner` is empty or unknown, the owner of `fallback_path` is taken; by default nothing changes.
    """
    like = fallback_path or root
    return [
        set_owner_var(owner, like) if owner else set_owner_var_from_path(like),
        chown_and_verify(root),
        chown_and_verify(sh(t"{root}/member"), member=True),
    ]


def copy_owner_and_mode(source: str, target: str) -> list[Script]:
    """Return the lines that give `target` the owner, mode and SELinux label of `source`."""
    return sh_lines(
        set_owner_var_from_path(source),
        chown_and_verify(target),
        t'chmod "$(stat -L -c %a {source})" {target}',
        t"chcon --reference={source} {target} 2>/dev/null || true",
    )


def chown_data_dir_like_member(member: str, data: str) -> Script:
    """Return the line that gives the data directory to the owner of the `member` directory that is about to move in.

    Docker recreates a missing bind source for root, and an etcd that is not root cannot write there.
    """
    return sh(
        t'case $(stat -c %u {member}) in 0|"$(stat -L -c %u {data})") ;; '
        t"*) {set_owner_var_from_path(member)}; {chown_and_verify(data)} ;; esac"
    )
