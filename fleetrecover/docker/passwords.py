"""Find and mask the passwords in a container's definition."""

import re
from dataclasses import replace

from fleetrecover.docker.parts import (
    Healthcheck,
)
from fleetrecover.docker.spec import ContainerSpec

_SECRET = re.compile(r"PASS|SECRET|TOKEN|CREDENTIAL|PRIVATE|ETCDCTL_USER|(?<!PUBLIC_)KEY(?![_-]FILE)", re.IGNORECASE)


_KNOWN = re.compile(r"ETCD(CTL)?_\w+|PATH|HOME|HOSTNAME|TERM|TZ|LANG|LC_\w+|GO(DEBUG|GC|MAXPROCS|MEMLIMIT|TRACEBACK)")
"""Variables whose values may be shown unless they look secret. All others may hold anything, so they are masked."""


_IN_URL = re.compile(r"(?<=://)[^/\s@]+@")


def find_container_passwords(spec: ContainerSpec) -> set[str]:
    """Return those of the hidden values that are known to be secret. Any other may be a name or an address."""
    return mask_and_collect_secrets(spec)[1].passwords


def find_script_passwords(script: str) -> set[str]:
    """Return the passwords in a line of shell, such as a ProxyCommand."""
    cover = _SecretMasker()
    cover.mask_argv((script,))
    return cover.passwords


def mask_script_passwords(script: str) -> str:
    """Return a line of shell with stars for what is certainly a password, however short or common it is."""
    return _SecretMasker().mask_embedded_secrets(script)


def mask_and_collect_secrets(spec: ContainerSpec) -> tuple[ContainerSpec, _SecretMasker]:
    cover = _SecretMasker()
    shown = cover.mask_container(spec)
    # A password can appear in a field before the one that shows it to be a password.
    return cover.mask_container(spec) if cover.passwords else shown, cover


_HARMLESS = ("initial-cluster-token", "auth-token", "auth-token-ttl")


_GIVEN = re.compile(
    r"""(?<![\w./-])(?P<name>-+[A-Za-z][\w-]*(?:=|\s+(?!-))|[A-Za-z_]\w*=)(?P<value>(?:'[^']*'|"[^"]*"|[^\s;&|'"])+)"""
)
"""In a script: `--flag=value`, `--flag value`, `NAME=value`, the value quoted or not."""


_LOGIN = re.compile(r"""(?<![\w-])(?:-u|--user|--proxy-user|--proxy-auth)(?:=|\s+)['"]?[^\s:'"]+:(?P<value>[^\s'"]+)""")


_SOCAT = re.compile(r""",proxy-?auth(?:orization)?=['"]?[^\s:,'"]+:(?P<value>(?:\\.|[^\s,'"])+)""", re.IGNORECASE)


_PROXYTUNNEL = re.compile(r"""(?:(?<![\w-])-[PR]\s*|--(?:rem)?proxyauth(?:=|\s+))['"]?[^\s:'"]+:(?P<value>[^\s'"]+)""")
"""proxytunnel's logins to its first and its second proxy. Other programs take a host and a port after -P and -R."""


_SSHPASS = re.compile(r"""\bsshpass\s+-p\s*(?P<value>'[^']*'|"[^"]*"|\S+)""")


_PASSWORD = re.compile(r"(PASS(WORD|WD|PHRASE)|(^|[_-]|SSH)PASS|ACCESS_KEY|ETCDCTL_USER)$", re.IGNORECASE)
"""Names whose value is the secret itself, even if it looks like a path."""


_CREDENTIAL = re.compile(r"(SECRET|TOKEN|CREDENTIALS?|(API|SECRET)[_-]?KEY)$", re.IGNORECASE)


_DISTINCT = 8
"""A shorter password is not looked for in other fields, where it may be a part of any name."""


class _SecretMasker:
    """Masks secrets and records their values."""

    def __init__(self) -> None:
        self.found: set[str] = set()
        self.passwords: set[str] = set()

    def mask_container(self, spec: ContainerSpec) -> ContainerSpec:
        image = spec.from_image
        if image is not None:
            # An image's other variables are public, and their values are ordinary words.
            env = tuple(
                self.mask_env_variable(each) if _SECRET.search(each.partition("=")[0]) else each for each in image.env
            )
            image = replace(image, env=env, healthcheck=self._mask_healthcheck(image.healthcheck))
        return replace(
            spec,
            env=tuple(self.mask_env_variable(entry) for entry in spec.env),
            labels=self.mask_pairs(spec.labels),
            annotations=self.mask_pairs(spec.annotations),
            log_opts=self.mask_pairs(spec.log_opts),
            command=None if spec.command is None else self.mask_argv(spec.command),
            entrypoint=None if spec.entrypoint is None else self.mask_argv(spec.entrypoint),
            healthcheck=self._mask_healthcheck(spec.healthcheck),
            mounts=tuple(replace(mount, options=self._mask_mount_options(mount.options)) for mount in spec.mounts),
            from_image=image,
        )

    def _mask_mount_options(self, options: tuple[tuple[str, str], ...]) -> tuple[tuple[str, str], ...]:
        """Mask a volume's option whole if a part of it looks secret, as in `o=username=me,password=…`."""
        return tuple(
            (name, self._mask_value(name, value, name == "volume-opt" and bool(_SECRET.search(value))))
            for name, value in options
        )

    def _mask_healthcheck(self, check: Healthcheck | None) -> Healthcheck | None:
        """Mask a health check's whole command: it logs in with any program, and so can have a password in any form."""
        if check is None or check.test is None or len(check.test) < 2:
            return check
        self.mask_argv(check.test[1:])
        return replace(check, test=(check.test[0], "***"))

    def mask_env_variable(self, entry: str) -> str:
        name, equals, value = entry.partition("=")
        if not equals or not value:
            return entry
        known = _KNOWN.fullmatch(name) is not None
        secret = not known or (_SECRET.search(name) is not None and not _is_file_path_value(name, value))
        return f"{name}={self._mask_value(name, value, secret)}"

    def mask_pairs(self, pairs: tuple[tuple[str, str], ...]) -> tuple[tuple[str, str], ...]:
        return tuple(
            (name, self._mask_value(name, value, bool(value and _SECRET.search(name)))) for name, value in pairs
        )

    def mask_argv(self, words: tuple[str, ...]) -> tuple[str, ...]:
        """Mask a command. A flag's value follows a `=` in the same argument, or is the next argument."""
        shown: list[str] = []
        before = ""
        for word in words:
            name, equals, value = word.partition("=")
            if not word.startswith("-") and self._is_secret_value(before, word):
                shown.append(self._record_and_mask(before, word))
            elif equals and name.startswith("-"):
                shown.append(f"{name}={self._mask_value(name, value, self._is_secret_value(name, value))}")
            else:
                shown.append(self.mask_embedded_secrets(_GIVEN.sub(self._mask_secret_assignment, word)))
            before = word if word.startswith("-") and not equals else ""
        return tuple(shown)

    def _mask_secret_assignment(self, found: re.Match[str]) -> str:
        name, value = found["name"].rstrip("= \t\n"), found["value"]
        if not self._is_secret_value(name, value):
            return found[0]
        return found["name"] + self._record_and_mask(name, value.strip("\"'"))

    def _mask_password_assignment(self, found: re.Match[str]) -> str:
        """Like `_mask_secret_assignment`, but only if the name leaves no doubt: a value may be a list such as `keystone=https://…`."""
        return (
            self._mask_secret_assignment(found)
            if _extract_password(found["name"].rstrip("= \t\n"), found["value"])
            else found[0]
        )

    def _mask_login_password(self, found: re.Match[str]) -> str:
        value = found["value"].strip("\"'")
        if found.re is _LOGIN and (value.isdecimal() or value.startswith("$")):  # a group id, or a variable
            return found[0]
        return found[0].removesuffix(found["value"]) + self._record_and_mask("password", value)

    @staticmethod
    def _is_secret_value(name: str, value: str) -> bool:
        """Return whether the value of a flag or script variable is a secret. A file path is not."""
        if name == "--user":  # etcdctl's NAME:PASSWORD, unless it is UID:GID
            return re.fullmatch(r"[^:]+:(?!\d*$|\$).+", value) is not None
        if not value or _is_file_path_value(name, value):
            return False
        return name.lstrip("-") not in _HARMLESS and bool(_SECRET.search(name))

    def _mask_value(self, name: str, value: str, secret: bool) -> str:
        return self._record_and_mask(name, value) if secret else self.mask_embedded_secrets(value)

    def _record_and_mask(self, name: str, value: str) -> str:
        if value == "***":  # an earlier rule has masked it
            return value
        self.found.add(value)
        self.mask_embedded_secrets(value)  # for the passwords inside it, as in a proxy's URL
        if password := _extract_password(name, value):
            self.found.add(password)
            self.passwords.add(password)
        return "***"

    def mask_embedded_secrets(self, text: str) -> str:
        """Mask the secrets within a value, which may be a script or a URL."""
        for user in _IN_URL.findall(text):
            password = user.rstrip("@").partition(":")[2]
            self.found |= {user.rstrip("@"), password}
            self.passwords |= {password} - {""}
        text = _GIVEN.sub(self._mask_password_assignment, _IN_URL.sub("***@", text))
        for login in (_LOGIN, _SSHPASS, _SOCAT):
            text = login.sub(self._mask_login_password, text)
        if "proxytunnel" in text:
            text = _PROXYTUNNEL.sub(self._mask_login_password, text)
        for password in sorted(self.passwords, key=len, reverse=True):
            if len(password) >= _DISTINCT and not text.startswith("/"):
                text = text.replace(password, "***")
        return text


def _is_file_path_value(name: str, value: str) -> bool:
    return value.lstrip("\"'").startswith("/") and not _PASSWORD.search(name)


def _extract_password(name: str, value: str) -> str:
    """Return the password that a masked value is or has; empty if its name does not say that it is one."""
    if value.startswith("$"):
        return ""
    if name in ("--user", "ETCDCTL_USER"):
        return value.partition(":")[2]
    is_harmless = name.lower().replace("_", "-").endswith(_HARMLESS) or _is_file_path_value(name, value)
    return value if not is_harmless and (_PASSWORD.search(name) or _CREDENTIAL.search(name)) else ""
