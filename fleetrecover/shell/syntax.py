"""Building blocks for POSIX sh: quoting, octal payloads, and writing a small file.

The scripts run on dash, bash and busybox's ash. A shell script cannot contain a NUL byte, so these functions refuse it
instead of losing the text after it.
"""

import pkgutil
import posixpath
import re
import shlex
from collections.abc import Iterable
from functools import cache, lru_cache

from fleetrecover.errors import InputError
from fleetrecover.language import _

# Some shells limit the length of a line. This keeps each `printf` line at about 8 kB.
_OCTAL_LINE = 2048


def quote(text: str) -> str:
    """Return `text` as one word of sh, whatever it holds.

    >>> quote("it's")
    '\\'it\\'"\\'"\\'s\\''
    """
    _refuse_nul_or_surrogate(text)
    return shlex.quote(text)


def join(argv: Iterable[str]) -> str:
    """Return the words as one command line of sh.

    >>> join(["docker", "inspect", "a b"])
    "docker inspect 'a b'"
    """
    return " ".join(quote(word) for word in argv)


def load_node_script(file: str, **variables: object) -> str:
    """Return a file of the directory `scripts`, after a line that sets the variables which it takes."""
    assignments = " ".join(f"{name}={quote(str(value))}" for name, value in variables.items())
    return f"{assignments}\n{_read_script_file(file)}" if variables else _read_script_file(file)


@cache
def _read_script_file(file: str) -> str:
    return (pkgutil.get_data(__package__, f"scripts/{file}") or b"").decode()


def define_shell_function(name: str, body: str) -> str:
    """Return the definition of a shell function, to put before a script that calls it."""
    return f"{name}() {{\n{body.rstrip()}\n}}\n"


_WORDS = re.compile(
    r"""[ \t]+ | \\\n | \#[^\n]*
    | (?P<separator>[\n;|&] | \(\))
    | (?P<arithmetic>\$\(\() | (?P<open>\$?\() | (?P<close>\)) | (?P<quote>")
    | (?P<word>(?: '[^']*' | \\. | \$(?!\() | [<>]&? | [^\s;|&()<>"'\\$] )+)
    | .""",
    re.VERBOSE | re.DOTALL,
)
_QUOTED = re.compile(
    r"""(?P<arithmetic>\$\(\() | (?P<open>\$\() | (?P<quote>") | [^"\\$]+ | \\. | .""", re.VERBOSE | re.DOTALL
)
_BEFORE_A_COMMAND = re.compile(r"if|then|else|elif|while|until|do|!|\{|exec|command|-v|\w+=.*", re.DOTALL)


@lru_cache(maxsize=64)
def find_command_names(script: str) -> frozenset[str]:
    """Return the words that stand where a script names a command: its programs, functions and builtins.

    The patterns of a `case` are among them. Text in single quotes and comments is not searched.

    >>> sorted(find_command_names('''x="$(stat "$f" | cut -c 1)" tr 'a | b' # c | d'''))
    ['cut', 'stat', 'tr']
    """
    found = set()
    expected, quoted = True, False  # whether a command may begin here, and whether this is in double quotes
    outer: list[tuple[bool, bool]] = []
    at = 0
    while token := (_QUOTED if quoted else _WORDS).match(script, at):
        before, at = script[at - 1] if at else "\n", token.end()
        match token.lastgroup:
            case "separator":
                expected = True
            case "open":
                outer.append((expected, quoted))
                expected, quoted = True, False
            case "arithmetic":
                outer += [(expected, quoted), (False, False)]
                expected, quoted = False, False
            case "close":  # without an opening one, it ends the pattern of a `case`
                expected, quoted = outer.pop() if outer else (True, False)
            case "quote":
                if not quoted and before in " \t\n;|&(":  # no assignment, so the program's name is quoted
                    expected = False
                quoted = not quoted
            case "word" if expected and before not in '")' and not _BEFORE_A_COMMAND.fullmatch(token[0]):
                found.add(token[0])
                expected = False
    return frozenset(found)


def encode_octal_escapes(data: bytes) -> str:
    r"""Return `data` as the format string of `printf`, every byte as three octal digits.

    `printf '<octal>'` then prints exactly `data`. `\ooo` in the *format* is the one spelling that every printf knows;
    `\xHH` is not known to dash, `\0ooo` only to `%b`.

    >>> encode_octal_escapes(b"A\n%")
    '\\101\\012\\045'
    """
    return "".join(f"\\{byte:03o}" for byte in data)


def printf(data: bytes) -> str:
    """Return a script that prints exactly `data`, which may hold any byte, NUL too."""
    lines = [f"printf '{encode_octal_escapes(data[at : at + _OCTAL_LINE])}'" for at in range(0, len(data), _OCTAL_LINE)]
    return " && ".join(lines) or "printf ''"


def write_file(path: str, data: bytes, mode: int = 0o600) -> str:
    """Return a script that writes `data` to `path` atomically.

    It writes a temporary file under umask 077, sets `mode`, flushes it and renames it, so the target is never partial
    or more readable than `mode`. On failure the old file is untouched. A `path.new` left by a power failure is
    replaced. Only the file and its directory are flushed.
    """
    if not 0 <= mode <= 0o7777:
        raise InputError(_("{mode:o} is not a file mode", mode=mode), hint=_("give an octal mode such as 0o600"))
    # A path that begins with a dash would be read as an option; ./ in front of it means the same file.
    path = f"./{path}" if path.startswith("-") else path
    target, above = quote(path), quote(posixpath.dirname(path) or ".")
    flushed = flush_file('"$t"')
    # That umask already gives 0600.
    given = "" if mode == 0o600 else f'chmod {mode:04o} "$t" && '
    return (
        f"(umask 077; t={target}.new; trap 'rm -f \"$t\"' EXIT; trap 'exit 143' HUP INT TERM\n"
        'if [ -e "$t" ] || [ -L "$t" ]; then rm -f "$t"; fi\n'
        f'{{ {printf(data)}; }} >"$t" && {given}{{ {flushed}; }} && mv -f "$t" {target}'
        f" && trap - EXIT && {{ {flush_file(above)}; }})"
    )


def _refuse_nul_or_surrogate(text: str) -> None:
    if not text.isascii() and re.search("[\ud800-\udfff]", text):
        raise InputError(
            _("half of a surrogate pair cannot be put on a shell's command line: {text!r}", text=text),
            hint=_("check where this value comes from: valid UTF-8 never contains one"),
        )
    if "\0" in text:
        raise InputError(
            _("a NUL byte cannot be put on a shell's command line: {text!r}", text=text),
            hint=_("check where this value comes from: a name, path or setting cannot contain a NUL byte"),
        )


def copy_preferring_reflink(source: str, target: str) -> str:
    """Return a line that copies a file or directory, with reflinks if possible. Both arguments are already quoted."""
    return f"cp -a --reflink=auto {source} {target} 2>/dev/null || {{ rm -rf -- {target}; cp -a {source} {target}; }}"


def flush_path(path: str) -> str:
    """Return a script that makes `path`, and everything below it, survive a power cut."""
    return flush_tree(quote(path))


def flush_tree(word: str) -> str:
    """Return `flush_path` for a path that is a shell word.

    It flushes the path's filesystem. Before coreutils 8.24 (CentOS 7), `sync` can only flush all filesystems, and then waits
    for ever on a hung NFS volume. There, each file and directory is flushed instead, and the directory above.
    """
    listed = f"{{ dirname {word}; find -H {word} -xdev -type f -o -type d; }} 2>/dev/null"
    each = _fsync_with_dd('"$_f"')
    return f"sync -f {word} 2>/dev/null || {listed} | while IFS= read -r _f; do {each}; done"


def flush_file(word: str) -> str:
    """Return a script that flushes one file or directory, a shell word. Without `-d`, an old `sync` would flush everything."""
    return f"sync -d {word} 2>/dev/null || {_fsync_with_dd(word)}"


def _fsync_with_dd(word: str) -> str:
    # dd flushes its standard output. That is opened for reading, so it may be a directory, and nothing can be written.
    return f"dd if=/dev/null conv=fsync 2>/dev/null 1<{word} || [ ! -e {word} ] || sync"
