"""The definition of an etcd that a systemd service starts."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import ClassVar

Pairs = tuple[tuple[str, str], ...]


@dataclass(frozen=True)
class UnitSpec:
    """How a service starts etcd. `argv` has its variables expanded, and `env` is sorted by name.

    - `name`: the service's name without its suffix. `version`: the version of its binary.
    - `settings`: the text of its unit and drop-ins, for a host that has none.
    - `policy`: "always" if it starts at boot, else "no".
    - `isolated`: it has a private network with only a loopback interface.
    - `unsettled`: it writes its own settings at start, so they are unknown and no definition can be derived from it.
    - `inner`: it is embedded in k3s or RKE2.
    - `from_file`: its flags were converted from etcd's `--config-file`, so no etcd need ever have accepted them.
    - `run` and `role`: set if a run created it.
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
    from_file: bool = False

    @property
    def environment(self) -> Mapping[str, str]:
        """The variables that etcd sees."""
        return dict(self.env)

    @property
    def image(self) -> str:
        """The binary and its version, in the form of an image name: `/usr/local/bin/etcd:v3.5.30`."""
        program = next((word for word in self.argv if word.rpartition("/")[2] == "etcd"), "".join(self.argv[:1]))
        return f"{program}:v{self.version}" if self.version else program

    @property
    def unknown(self) -> str:
        """Empty, because a unit's settings are kept as text, so none is left out."""
        return ""

    @property
    def auto_remove(self) -> bool:
        """False, because a service still exists after it is stopped."""
        return False

    @property
    def runs_as(self) -> str:
        """Its user as user[:group], in the host's ids or names."""
        return f"{self.user}:{self.group}" if self.user and self.group else self.user

    @property
    def flags_alone(self) -> bool:
        """False, because a service's arguments always include the binary."""
        return False
