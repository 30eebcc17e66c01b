"""Script lines that give files to etcd's user by numeric id, and verify the result.

busybox's chown and chmod have no `--reference`, so owners and modes are read with `stat`. chown runs only where the
owner differs, because a filesystem may refuse it even when nothing would change.
"""

from fleetrecover.shell.syntax import quote


def set_owner_var_from_path(path: str) -> str:
    """Return the line that sets `$owner` to the uid:gid of `path`, a quoted shell word."""
    return f"owner=$(stat -L -c %u:%g {path})"


def set_owner_var(owner: str, fallback_path: str) -> str:
    """Return the line that sets `$owner` to `owner`, which is uid:gid or a login name of the host.

    A name that the host does not know (systemd's DynamicUser) gives the owner of `fallback_path`, a quoted shell word.
    """
    word = quote(owner)
    if ":" in owner:
        return f"owner={word}"
    return f"owner=$(id -u {word} 2>/dev/null):$(id -g {word} 2>/dev/null) || {set_owner_var_from_path(fallback_path)}"


def chown_and_verify(path: str, *, member: bool = False) -> str:
    """Return the line that gives `path`, a quoted shell word, to `$owner`, and exits if it has another owner afterwards.

    With `member`, the path is a member directory, and its subdirectories and their files are included.
    """
    files = f"{path} {path}/* {path}/*/*" if member else path
    has_it = f'[ "$(stat -L -c %u:%g {files} | sort -u)" = "$owner" ]'
    change = f'chown {"-R " if member else ""}"$owner" {path}'
    return f'{has_it} || {{ {change} && {has_it}; }} || {{ echo "cannot change the owner to $owner:" {path} >&2; exit 1; }}'


def chown_data_dir(root: str, owner: str, fallback_path: str = "") -> list[str]:
    """Return the lines that give new data, the directory `root` with its `member`, to `owner`.

    If `owner` is empty or unknown, the owner of `fallback_path`, a quoted shell word, is taken; by default nothing changes.
    """
    top = quote(root)
    like = fallback_path or top
    return [
        set_owner_var(owner, like) if owner else set_owner_var_from_path(like),
        chown_and_verify(top),
        chown_and_verify(f"{top}/member", member=True),
    ]


def copy_owner_and_mode(source: str, target: str) -> list[str]:
    """Return the lines that give `target` the owner, mode and SELinux label of `source`. Both are quoted shell words."""
    return [
        set_owner_var_from_path(source),
        chown_and_verify(target),
        f'chmod "$(stat -L -c %a {source})" {target}',
        f"chcon --reference={source} {target} 2>/dev/null || true",
    ]


def chown_data_dir_like_member(member: str, data: str) -> str:
    """Return the line that gives the data directory to the owner of the `member` directory that is about to move in.

    Docker recreates a missing bind source for root, and an etcd that is not root cannot write there.
    """
    source, target = quote(member), quote(data)
    return (
        f'case $(stat -c %u {source}) in 0|"$(stat -L -c %u {target})") ;; '
        f"*) {set_owner_var_from_path(source)}; {chown_and_verify(target)} ;; esac"
    )
