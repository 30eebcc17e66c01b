"""`ContainerSpec` ↔ the words of a `docker run`, its text for a terminal, and its JSON.

Every option is written `--long=value`, one per word, in a fixed order, and only if it is set, so equal
specs give equal commands, and `parse_docker_run_argv(build_docker_run_argv(spec))` is the spec again.
`parse_docker_run_argv` reads every spelling that the client reads: `-e K=V`, `-eK=V`, `--env K=V`, `--env=K=V`, `-dit`.

Two things a spec can hold do not fit on a command line, or would be visible there to every user of the node:
- the environment: `env_file="/dev/fd/3"` leaves it out, and `env_file_lines` and `env_passed_by_name` supply it instead;
- a seccomp profile: docker keeps its text, the client needs a file; `seccomp_file=` names it, `seccomp_profile` is it.

Source of the grammar: docker/cli `cli/command/container/opts.go`, spf13/pflag.
"""

import contextlib
import dataclasses
import json
import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, fields, is_dataclass, replace
from typing import Any, Literal

from fleetrecover.docker.options import TABLE, Option
from fleetrecover.docker.parts import (
    Device,
    DeviceRequest,
    Endpoint,
    Healthcheck,
    Port,
    format_key_value,
    is_cdi_name,
    parse_bool,
    parse_exposed_ports,
    parse_key_value,
)
from fleetrecover.docker.passwords import mask_and_collect_secrets
from fleetrecover.docker.spec import FOREGROUND, ContainerSpec
from fleetrecover.docker.values import format_go_duration, parse_duration_ns
from fleetrecover.errors import Unsupported, UsageError
from fleetrecover.language import _
from fleetrecover.util.text import has_control_chars, split_words

_ROWS: Mapping[str, Option] = {row.flag: row for row in TABLE}
_SHORT = dict(
    zip(
        split_words("a d e h i l t u w p P v c m q"),
        split_words(
            "attach detach env hostname interactive label tty user workdir publish publish-all volume cpu-shares"
            " memory quiet"
        ),
        strict=True,
    )
)
_SAME = {"net": "network", "net-alias": "network-alias", "dns-option": "dns-opt"}
_SPECIAL = frozenset(
    split_words(
        "name detach attach entrypoint env env-file label-file network network-alias ip ip6 link-local-ip publish"
        " expose security-opt device gpus log-driver log-opt health-cmd health-interval health-timeout"
        " health-start-period health-start-interval health-retries no-healthcheck"
    )
)
_CLIENT_ONLY = frozenset(split_words("pull quiet sig-proxy detach-keys disable-content-trust cidfile"))
_BARE = frozenset(split_words("detach no-healthcheck quiet sig-proxy disable-content-trust")) | {
    row.flag for row in TABLE if row.kind.boolean
}
_HEALTH = (
    ("health-interval", "interval"),
    ("health-timeout", "timeout"),
    ("health-start-period", "start_period"),
    ("health-start-interval", "start_interval"),
)
_NEWER = {
    "health-start-period": "1.29",
    "health-start-interval": "1.44",
    "gpus": "1.40",
} | {row.flag: row.api for row in TABLE if row.api}

Written = list[tuple[str, str | None]]


# --- to the command line ---


def build_docker_run_argv(
    spec: ContainerSpec,
    *,
    cli: str = "docker",
    verb: Literal["run", "create"] = "run",
    detach: bool | None = True,
    env_file: str | None = None,
    seccomp_file: str | None = None,
) -> tuple[str, ...]:
    """Return the command line that creates this container.

    `detach` None keeps the way it was started (`spec.attach`); `create` never detaches. With `env_file` the environment
    stays off the command line: feed it `env_file_lines(spec)`, and give the client `env_passed_by_name(spec)` in its own
    environment. Raises Unsupported for a setting that the command line cannot express.
    """
    detached = verb == "run" and (spec.attach == () if detach is None else detach)
    line = [cli, verb]
    line += [
        f"--{flag}" if value is None else f"--{flag}={value}"
        for flag, value in _build_run_options(spec, detached, detach)
    ]
    entrypoint, arguments = _split_entrypoint_and_args(spec, cli)
    line += entrypoint
    if spec.env and env_file is not None:
        line += [f"--env-file={env_file}"] if env_file_lines(spec) else []
        line += [f"--env={name}" for name in env_passed_by_name(spec)]
    else:
        line += [f"--env={entry}" for entry in spec.env]
    return (*line, *_build_security_opt_args(spec, seccomp_file), spec.image, *arguments)


def _is_podman(cli: str) -> bool:
    return cli.rpartition("/")[2].startswith("podman")


def _split_entrypoint_and_args(spec: ContainerSpec, cli: str) -> tuple[list[str], tuple[str, ...]]:
    """Return the entrypoint option and the arguments after the image. Docker takes one word; the rest lead the command."""
    words = spec.entrypoint
    if words is None:
        return [], spec.command or ()
    if len(words) > 1 and _is_podman(cli):
        return [f"--entrypoint={json.dumps(words)}"], spec.command or ()
    return [f"--entrypoint={words[0] if words else ''}"], words[1:] + (spec.command or ())


def _build_run_options(spec: ContainerSpec, detached: bool, detach: bool | None) -> Written:
    out: Written = []
    if spec.name:
        out.append(("name", spec.name))
    if detached:
        out.append(("detach", None))
    elif detach is None:
        out += _build_attach_options(spec)
    out += _build_network_options(spec)
    for row in TABLE:
        out += [(row.flag, text) for text in row.kind.show(getattr(spec, row.attr))]
        if row.attr == "publish_all":
            out += [("publish", port.text) for port in spec.publish]
            out += [("expose", port.removesuffix("/tcp")) for port in spec.expose]
        elif row.attr == "binds":
            out += [("volume", path) for path in spec.volumes]
        elif row.attr == "device_cgroup_rules":
            out += _build_device_options(spec)
        elif row.attr == "annotations":
            out += _build_log_options(spec)
            out += _build_health_options(spec.healthcheck)
    return out


def _build_attach_options(spec: ContainerSpec) -> Written:
    usual = ("stdin", *FOREGROUND) if spec.interactive else FOREGROUND
    if spec.attach == usual:
        return []
    if not spec.attach or (spec.interactive and "stdin" not in spec.attach):
        raise Unsupported(_("Config.AttachStdin: a foreground container attached to {attach!r}", attach=spec.attach))
    return [("attach", stream) for stream in spec.attach]


def _build_network_options(spec: ContainerSpec) -> Written:
    """The first network's settings have options of their own, known to every client; the long form is for the rest."""
    endpoint = spec.endpoint
    out: Written = []
    if endpoint.needs_long_form:
        short = Endpoint(driver_opts=endpoint.driver_opts, gw_priority=endpoint.gw_priority)
        out.append(("network", short.format_network_option(spec.network or "default")))
    elif spec.network or spec.more_networks:
        out.append(("network", spec.network or "default"))
    out += [("network", other.format_network_option(name)) for name, other in spec.more_networks]
    out += [("network-alias", alias) for alias in endpoint.aliases]
    out += [("ip", endpoint.ipv4)] if endpoint.ipv4 else []
    out += [("ip6", endpoint.ipv6)] if endpoint.ipv6 else []
    out += [("link-local-ip", address) for address in endpoint.link_local]
    out += [("link", link) for link in endpoint.links if link not in spec.links]
    return out


def _build_device_options(spec: ContainerSpec) -> Written:
    out: Written = [("device", device.text) for device in spec.devices]
    for request in spec.device_requests:
        if request.driver == "cdi":
            out += [("device", name) for name in request.ids]
        else:
            out.append(("gpus", request.text))
    return out


def _build_log_options(spec: ContainerSpec) -> Written:
    out: Written = [("log-driver", spec.log_driver)] if spec.log_driver else []
    return out + [("log-opt", format_key_value(pair)) for pair in spec.log_opts]


def _build_health_options(check: Healthcheck | None) -> Written:
    if check is None:
        return []
    out: Written = []
    if check.test == ("NONE",):
        return [("no-healthcheck", None)]
    if check.test is not None:
        if not check.is_expressible_in_cli:
            raise Unsupported(
                _(
                    "Config.Healthcheck.Test: {test!r} is not of the form CMD-SHELL, the only form that `docker run "
                    "--health-cmd` supports",
                    test=list(check.test),
                )
            )
        out.append(("health-cmd", check.test[1]))
    out += [(flag, format_go_duration(getattr(check, attr))) for flag, attr in _HEALTH if getattr(check, attr)]
    return out + ([("health-retries", str(check.retries))] if check.retries else [])


def _build_security_opt_args(spec: ContainerSpec, seccomp_file: str | None) -> list[str]:
    found = []
    for option in spec.security_opts:
        if _is_inline_seccomp_profile(option):
            if seccomp_file is None:
                raise Unsupported(
                    _("HostConfig.SecurityOpt: seccomp={{…}}: the profile's text has to go through a file")
                )
            found.append(f"--security-opt=seccomp={seccomp_file}")
        else:
            found.append(f"--security-opt={option}")
    return found


def _is_inline_seccomp_profile(option: str) -> bool:
    return bool(re.match(r"seccomp[=:]\s*\{", option))


def seccomp_profile(spec: ContainerSpec) -> str | None:
    """The text of the container's own seccomp profile, JSON; None when it has none."""
    return next(
        (
            re.split("[=:]", option, maxsplit=1)[1]
            for option in spec.security_opts
            if _is_inline_seccomp_profile(option)
        ),
        None,
    )


def _fits_env_file(entry: str) -> bool:
    """Whether `--env-file` reads a line back as it is (docker/cli `pkg/kvfile`; 1.13's reader is no laxer).

    Lines end at a newline, lose a final carriage return and leading white space, may not be 64 KiB long or start with
    #, and a name may hold no blanks. A name alone would be looked up in the client's environment: never here.
    """
    name, equals, value = entry.partition("=")
    try:
        length = len(entry.encode())
    except UnicodeEncodeError:
        return False
    return bool(
        equals
        and re.fullmatch(r"[!-\"$-<>-~][!-<>-~]*", name)
        and "\n" not in value
        and "\0" not in value
        and not value.endswith("\r")
        and length < 60_000
    )


def env_file_lines(spec: ContainerSpec) -> tuple[str, ...]:
    """The lines for the file named by `env_file`: every variable that such a file can hold."""
    return tuple(entry for entry in spec.env if _fits_env_file(entry))


def env_passed_by_name(spec: ContainerSpec) -> dict[str, str | None]:
    """The variables that go as `--env=NAME`: the client takes the value from its own environment.

    So set these for the client alone (in sh: `export NAME='…'` in a subshell). A value of None: the variable must *not*
    be set there, the container was given its name alone. Unsupported, naming the variable and not its value, when a
    shell cannot export a name.
    """
    found: dict[str, str | None] = {}
    for entry in spec.env:
        if _fits_env_file(entry):
            continue
        name, equals, value = entry.partition("=")
        if not re.fullmatch(r"[A-Za-z_][A-Za-z0-9_]*", name):
            raise Unsupported(
                _("Config.Env: the variable {name!r} cannot be passed in an env file or through a shell", name=name)
            )
        found[name] = value if equals else None
    return found


_TOO_SHORT = 4
"""Shorter values cannot be distinguished from ordinary words in a text."""


def mask_spec_secrets(spec: ContainerSpec) -> ContainerSpec:
    """The spec with what is or may be secret replaced by stars: for what is shown and logged.

    Values of variables that are not etcd's, or look secret; of labels, log options and flags that look secret, in a
    script too; users and passwords in URLs; the health check; and each password wherever else it appears.
    """
    return mask_and_collect_secrets(spec)[0]


def list_spec_secrets(spec: ContainerSpec) -> tuple[str, ...]:
    """Return the values that `mask_spec_secrets` hides, longest first, for redacting container and runtime output."""
    found = mask_and_collect_secrets(spec)[1].found
    return tuple(sorted((value for value in found if len(value) >= _TOO_SHORT), key=len, reverse=True))


def format_docker_run(spec: ContainerSpec, *, cli: str = "docker", verb: Literal["run", "create"] = "run") -> str:
    """The command as text, one option a line, quoted for sh, ready to paste; ends with a newline.

    Values are shown as they are: pass `mask_spec_secrets(spec)` for a log. A seccomp profile comes first, as a here-document.
    """
    profile, path = seccomp_profile(spec), f"./{spec.name or 'container'}-seccomp.json"
    quoted = [_quote_shell_word(word) for word in build_docker_run_argv(spec, cli=cli, verb=verb, seccomp_file=path)]
    text = " ".join(quoted[:2]) + "".join(f" \\\n  {word}" for word in quoted[2:]) + "\n"
    if profile is None:
        return text
    if has_control_chars(profile):
        raise Unsupported(
            _("HostConfig.SecurityOpt: the seccomp profile is not valid JSON (it has control characters)")
        )
    end = "END-OF-PROFILE"
    while end in profile:
        end += "-"
    return f"cat > {shlex.quote(path)} <<'{end}'\n{profile}\n{end}\n{text}"


def _quote_shell_word(word: str) -> str:
    """Quote a shell word for display. Control characters are written as a printf that produces them."""
    if not has_control_chars(word):
        return shlex.quote(word)
    tail = len(word) - len(word.rstrip("\n"))  # which $(…) would drop
    body = "".join(f"\\{byte:03o}" for byte in word[: len(word) - tail].encode("utf-8", "surrogatepass"))
    return f"\"$(printf '{body}')\"" + ("'" + "\n" * tail + "'" if tail else "")


def container_spec_to_json(spec: ContainerSpec) -> dict[str, object]:
    """The spec as JSON values: what is set, under its field's name, and what was seen on the node."""

    def to_json_value(value: object) -> object:
        if is_dataclass(value) and not isinstance(value, type):
            shown = {item.name: getattr(value, item.name) for item in fields(value)}
            return {key: to_json_value(part) for key, part in shown.items() if part not in (None, "", (), 0, False)}
        if isinstance(value, tuple):
            return [to_json_value(item) for item in value]
        return value

    out: dict[str, object] = {}
    for item in fields(spec):
        value = getattr(spec, item.name)
        default = item.default if item.default is not dataclasses.MISSING else None
        if value != default:
            pairs = item.name in _PAIR_FIELDS
            out[item.name] = dict(value) if pairs else to_json_value(value)
    return json.loads(json.dumps(out))  # type: ignore[no-any-return]


_PAIR_FIELDS = frozenset(split_words("labels annotations storage_opts sysctls log_opts tmpfs"))


# --- from the command line ---


@dataclass(frozen=True)
class _Parsed:
    cli: str
    values: Mapping[str, list[str]]
    image: str
    arguments: tuple[str, ...]

    def last_value(self, flag: str, default: str = "") -> str:
        return self.values[flag][-1] if flag in self.values else default

    def all_values(self, flag: str) -> list[str]:
        return self.values.get(flag, [])

    def is_enabled(self, flag: str) -> bool:
        return flag in self.values and parse_bool(self.values[flag][-1])


def parse_docker_run_argv(argv: Sequence[str], *, files: Mapping[str, str] | None = None) -> ContainerSpec:
    """Read a `docker run` or `docker create` (podman's too). `files` are the texts of files that options name.

    Raises UsageError where docker would, Unsupported for an option that the spec does not know or that depends on
    where the client runs. What concerns the client alone (`--pull`, `--quiet`, `--cidfile`, …) is dropped.
    """
    parsed = _split_run_argv(argv)
    rows = {row.attr: row.kind.parse(parsed.all_values(row.flag)) for row in TABLE if parsed.all_values(row.flag)}
    rows |= _split_binds_and_volumes(parsed.all_values("volume"))
    network, endpoint, more = _parse_network_options(parsed)
    publish = tuple(port for text in parsed.all_values("publish") for port in Port.parse(text))
    published = {port.exposed_port_key for port in publish}
    exposed = tuple(
        port for text in parsed.all_values("expose") for port in parse_exposed_ports(text) if port not in published
    )
    interactive = bool(rows.get("interactive", False))
    names = parsed.all_values("device")
    requests = [DeviceRequest.parse(text) for text in parsed.all_values("gpus")]
    cdi = tuple(name for name in names if is_cdi_name(name))
    if parsed.all_values("label-file"):
        rows["labels"] = _collect_labels(parsed, files)
    return ContainerSpec(
        image=parsed.image,
        name=parsed.last_value("name"),
        command=parsed.arguments or None,
        entrypoint=_parse_entrypoint(parsed),
        env=_collect_env_entries(parsed, files),
        attach=_parse_attach_options(parsed, interactive),
        network=network,
        endpoint=endpoint,
        more_networks=more,
        publish=publish,
        expose=tuple(dict.fromkeys(exposed)),
        security_opts=tuple(_inline_seccomp_file(text, files) for text in parsed.all_values("security-opt")),
        devices=tuple(Device.parse(name) for name in names if not is_cdi_name(name)),
        device_requests=(*requests, *([DeviceRequest("cdi", 0, cdi)] if cdi else [])),
        log_driver=parsed.last_value("log-driver"),
        log_opts=tuple(dict(parse_key_value(text) for text in parsed.all_values("log-opt")).items()),
        healthcheck=_parse_health_options(parsed),
        **rows,
    )


def _split_run_argv(argv: Sequence[str]) -> _Parsed:
    line = list(argv)
    if line[1:2] == ["container"]:
        del line[1]
    if len(line) < 2 or line[1] not in ("run", "create"):
        raise UsageError(_("not a `docker run`: {argv!r}", argv=shlex.join(argv[:3])))
    values: dict[str, list[str]] = {}
    at = 2
    while at < len(line) and line[at].startswith("-") and line[at] != "-":
        word = line[at]
        at += 1
        if word == "--":
            break
        for flag, given in _parse_option_word(word):
            value = "true" if given is None and flag in _BARE else given
            if value is None:
                if at == len(line):
                    raise UsageError(_("--{flag} needs a value", flag=flag))
                value = line[at]
                at += 1
            values.setdefault(flag, []).append(value)
    if at == len(line):
        raise UsageError(_("no image in `docker run`"))
    return _Parsed(line[0], values, line[at], tuple(line[at + 1 :]))


def _parse_option_word(word: str) -> list[tuple[str, str | None]]:
    """One word's options: `--env=K=V`, `--env`, `-eK=V`, `-e=K=V`, `-dit`."""
    if word.startswith("--"):
        flag, equals, value = word[2:].partition("=")
        return [(_require_known_flag(flag), value if equals else None)]
    found: list[tuple[str, str | None]] = []
    rest = word[1:]
    while rest:
        flag = _SHORT.get(rest[0], rest[0])
        rest = rest[1:]
        if flag in _BARE and not rest.startswith("="):
            found.append((flag, None))
            continue
        found.append((_require_known_flag(flag), rest.removeprefix("=") if rest else None))
        break
    return found


def _require_known_flag(flag: str) -> str:
    flag = _SAME.get(flag, flag)
    if flag not in _ROWS and flag not in _SPECIAL and flag not in _CLIENT_ONLY:
        raise Unsupported(_("`docker run`: the option {count}{flag}", count="--" if len(flag) > 1 else "-", flag=flag))
    return flag


def _parse_entrypoint(parsed: _Parsed) -> tuple[str, ...] | None:
    """Return None if the option is absent, and () if it is empty. Podman also accepts a JSON list."""
    if "entrypoint" not in parsed.values:
        return None
    text = parsed.last_value("entrypoint")
    if _is_podman(parsed.cli) and text.startswith("["):
        with contextlib.suppress(ValueError):
            return tuple(str(word) for word in json.loads(text))
    return (text,) if text else ()


def _split_binds_and_volumes(texts: list[str]) -> dict[str, Any]:
    for text in texts:
        if text.startswith((".", "~")):
            raise Unsupported(_("`docker run`: --volume {text!r} depends on where the client runs", text=text))
    given = list(dict.fromkeys(texts))
    return {
        "binds": tuple(text for text in given if ":" in text),
        "volumes": tuple(text for text in given if ":" not in text),
    }


def _parse_attach_options(parsed: _Parsed, interactive: bool) -> tuple[str, ...]:
    if parsed.is_enabled("detach"):
        return ()
    given = {text.lower() for text in parsed.all_values("attach")} or set(FOREGROUND)
    if interactive:
        given.add("stdin")
    return tuple(stream for stream in ("stdin", *FOREGROUND) if stream in given)


def _parse_network_options(parsed: _Parsed) -> tuple[str, Endpoint, tuple[tuple[str, Endpoint], ...]]:
    found = [
        Endpoint.parse_network_option(text) if re.search(r"\w=\w", text) else (text, Endpoint())
        for text in parsed.all_values("network")
    ]
    target, endpoint = found[0] if found else ("", Endpoint())
    endpoint = replace(
        endpoint,
        aliases=endpoint.aliases or tuple(parsed.all_values("network-alias")),
        ipv4=endpoint.ipv4 or parsed.last_value("ip"),
        ipv6=endpoint.ipv6 or parsed.last_value("ip6"),
        link_local=endpoint.link_local or tuple(parsed.all_values("link-local-ip")),
    )
    return "" if target == "default" else target, endpoint, tuple(found[1:])


def _collect_env_entries(parsed: _Parsed, files: Mapping[str, str] | None) -> tuple[str, ...]:
    entries = [
        line for path in parsed.all_values("env-file") for line in _parse_option_file_lines("env-file", path, files)
    ]
    return (*entries, *parsed.all_values("env"))


def _collect_labels(parsed: _Parsed, files: Mapping[str, str] | None) -> tuple[tuple[str, str], ...]:
    lines = [
        line for path in parsed.all_values("label-file") for line in _parse_option_file_lines("label-file", path, files)
    ]
    return tuple(dict(parse_key_value(text) for text in (*lines, *parsed.all_values("label"))).items())


def _parse_option_file_lines(flag: str, path: str, files: Mapping[str, str] | None) -> list[str]:
    if files is None or path not in files:
        raise Unsupported(_("`docker run`: --{flag}={path}: the file's content is not available", flag=flag, path=path))
    lines = (line.lstrip().removesuffix("\r") for line in files[path].split("\n"))
    return [line for line in lines if line and not line.startswith("#")]


def _inline_seccomp_file(text: str, files: Mapping[str, str] | None) -> str:
    key, __, value = text.partition("=")
    if key != "seccomp" or value in ("unconfined", "builtin") or _is_inline_seccomp_profile(text):
        return text
    if files is None or value not in files:
        raise Unsupported(_("`docker run`: --security-opt={text}: the file's content is not available", text=text))
    return "seccomp=" + json.dumps(json.loads(files[value]), separators=(",", ":"))


def _parse_health_options(parsed: _Parsed) -> Healthcheck | None:
    if parsed.is_enabled("no-healthcheck"):
        return Healthcheck(("NONE",))
    command = parsed.last_value("health-cmd")
    check = Healthcheck(
        ("CMD-SHELL", command) if command else None,
        retries=int(parsed.last_value("health-retries", "0")),
        **{attr: parse_duration_ns(parsed.last_value(flag, "0")) for flag, attr in _HEALTH},
    )
    return None if check == Healthcheck() else check
