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
from string.templatelib import Interpolation, Template
from typing import Literal

from fleetrecover.errors import InputError
from fleetrecover.language import _
from fleetrecover.model import Script

# Some shells limit the length of a line. This keeps each `printf` line at about 8 kB.
_OCTAL_LINE = 2048


def sh(*parts: Script | Template, sep: Literal["\n", "", " ", "; ", " && ", " || ", "|"] = "\n") -> Script:
    """Return a script of these lines. A field that is a `str` becomes one quoted word; a Script or a template stays code.

    >>> path, stop = "a b", t"exit {3}"
    >>> sh(t"rm {path}.new || {stop}")
    "rm 'a b'.new || exit 3"
    """
    return Script(sep.join(part if isinstance(part, str) else "".join(map(_render, part)) for part in parts))


def _render(piece: str | Interpolation[object]) -> str:
    match piece:
        case str():
            return piece
        case Interpolation(Script() | Template() as code, _, None, ""):
            return sh(code)
        case Interpolation(str() | int() | float() as value, _, None, spec):
            return quote(format(value, spec))
    raise TypeError(f"not a word of sh: {piece!r}")


def sh_lines(*lines: Script | Template) -> list[Script]:
    """Return `sh` of each line, for a caller that indents them or adds its own."""
    return [sh(line) for line in lines]


def split_lines(script: Script) -> list[Script]:
    """Return the lines of a script, without blank ones at its ends."""
    return [Script(line) for line in script.strip().split("\n")]


def quote(text: str) -> Script:
    """Return `text` as one word of sh, whatever it holds.

    >>> quote("it's")
    '\\'it\\'"\\'"\\'s\\''
    """
    _refuse_nul_or_surrogate(text)
    return Script(shlex.quote(text))


def double_quote(text: str) -> Script:
    """Return `text` as one word of sh in double quotes, in which nothing is expanded."""
    _refuse_nul_or_surrogate(text)
    return Script('"' + re.sub(r'[\\"$`]', r"\\\g<0>", text) + '"')


def join(argv: Iterable[str]) -> Script:
    """Return the words as one command line of sh.

    >>> join(["docker", "inspect", "a b"])
    "docker inspect 'a b'"
    """
    return sh(*map(quote, argv), sep=" ")


def load_node_script(file: str, **variables: object) -> Script:
    """Return a file of the directory `scripts`, after a line that sets the variables which it takes."""
    assignments = sh(*(t"{name}={str(value)}" for name, value in variables.items()), sep=" ")
    return sh(t"{assignments}\n{_read_script_file(file)}" if variables else _read_script_file(file))


@cache
def _read_script_file(file: str) -> Script:
    return Script((pkgutil.get_data(__package__, f"scripts/{file}") or b"").decode())


def define_shell_function(name: str, body: Script | Template) -> Script:
    """Return the definition of a shell function, to put before a script that calls it."""
    return sh(t"{name}() {{\n{sh(body).rstrip()}\n}}\n")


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


def printf(data: bytes) -> Script:
    """Return a script that prints exactly `data`, which may hold any byte, NUL too."""
    pieces = [data[at : at + _OCTAL_LINE] for at in range(0, len(data), _OCTAL_LINE)] or [b""]
    return sh(*(t"printf {encode_octal_escapes(piece)}" for piece in pieces), sep=" && ")


def write_file(path: str, data: bytes, mode: int = 0o600) -> Script:
    """Return a script that writes `data` to `path` atomically.

    It writes a temporary file under umask 077, sets `mode`, flushes it and renames it, so the target is never partial
    or more readable than `mode`. On failure the old file is untouched. A `path.new` left by a power failure is
    replaced. Only the file and its directory are flushed.
    """
    if not 0 <= mode <= 0o7777:
        raise InputError(_("{mode:o} is not a file mode", mode=mode), hint=_("give an octal mode such as 0o600"))
    # A path that begins with a dash would be read as an option; ./ in front of it means the same file.
    path = f"./{path}" if path.startswith("-") else path
    above = posixpath.dirname(path) or "."
    flushed = flush_file(sh(t'"$t"'))
    # That umask already gives 0600.
    given = t"" if mode == 0o600 else t'chmod {mode:04o} "$t" && '
    return sh(
        t"(umask 077; t={path}.new; trap 'rm -f \"$t\"' EXIT; trap 'exit 143' HUP INT TERM\n"
        t'if [ -e "$t" ] || [ -L "$t" ]; then rm -f "$t"; fi\n'
        t'{{ {printf(data)}; }} >"$t" && {given}{{ {flushed}; }} && mv -f "$t" {path}'
        t" && trap - EXIT && {{ {flush_file(above)}; }})"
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


def copy_preferring_reflink(source: str, target: str) -> Script:
    """Return a line that copies a file or directory, with reflinks if possible."""
    return sh(
        t"cp -a --reflink=auto {source} {target} 2>/dev/null || {{ rm -rf -- {target}; cp -a {source} {target}; }}"
    )


def flush_path(path: str) -> Script:
    """Return a script that makes `path`, and everything below it, survive a power cut.

    It flushes the path's filesystem. Before coreutils 8.24 (CentOS 7), `sync` can only flush all filesystems, and then waits
    for ever on a hung NFS volume. There, each file and directory is flushed instead, and the directory above.
    """
    listed = t"{{ dirname {path}; find -H {path} -xdev -type f -o -type d; }} 2>/dev/null"
    each = _fsync_with_dd(sh(t'"$_f"'))
    return sh(t"sync -f {path} 2>/dev/null || {listed} | while IFS= read -r _f; do {each}; done")


def flush_file(path: str) -> Script:
    """Return a script that flushes one file or directory. Without `-d`, an old `sync` would flush everything."""
    return sh(t"sync -d {path} 2>/dev/null || {_fsync_with_dd(path)}")


def _fsync_with_dd(path: str) -> Script:
    # dd flushes its standard output. That is opened for reading, so it may be a directory, and nothing can be written.
    return sh(t"dd if=/dev/null conv=fsync 2>/dev/null 1<{path} || [ ! -e {path} ] || sync")
