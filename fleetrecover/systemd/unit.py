"""How a systemd service starts an etcd, as a value."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import ClassVar

Pairs = tuple[tuple[str, str], ...]


@dataclass(frozen=True)
class UnitSpec:
    """What a service gives its etcd: `argv` with its variables filled in, `env` sorted by name.

    `name` is the service's name without its suffix. `settings` is the text of its unit, drop-ins included, for a host that has
    none. `policy`: "always" where it starts at boot, else "no". `isolated`: it has a network of its own, with a loopback alone.
    `unsettled`: its settings are not known before it starts, since it writes them itself: nothing can be made of it.
    `inner`: it is a part of k3s or RKE2.
    `run` and `role`: whose and what it is, where a run of ours has made it. `version` is its program's.
    """

    TAG: ClassVar[str] = "systemd"

    name: str
    argv: tuple[str, ...]
    env: Pairs = ()
    user: str = ""
    group: str = ""
    directory: str = "/"
    policy: str = "no"
    isolated: bool = False
    run: str = ""
    role: str = ""
    version: str = ""
    settings: str = ""
    unsettled: bool = False
    inner: bool = False

    @property
    def environment(self) -> Mapping[str, str]:
        """The variables that etcd sees."""
        return dict(self.env)

    @property
    def image(self) -> str:
        """The program and its version, as an image is named: `/usr/local/bin/etcd:v3.5.30`."""
        program = next((word for word in self.argv if word.rpartition("/")[2] == "etcd"), "".join(self.argv[:1]))
        return f"{program}:v{self.version}" if self.version else program

    @property
    def auto_remove(self) -> bool:
        """A service is there when it has been stopped."""
        return False

    @property
    def runs_as(self) -> str:
        """Its user as user[:group], in numbers or in names of the host."""
        return f"{self.user}:{self.group}" if self.user and self.group else self.user

    @property
    def flags_alone(self) -> bool:
        """A service names its program."""
        return False
