"""ssh(1) is asked once for all hosts where its configuration says the same of each; what comes of it is what it says of each."""

from __future__ import annotations

from pathlib import Path

import pytest

from fleetrecover.model import Fleet, Host
from fleetrecover.remote.config import settings
from fleetrecover.remote.config.resolve import Query, Resolved, query_ssh_config
from fleetrecover.remote.config.settings import TargetResolver

HOSTS = ("10.0.0.11", "10.0.0.12", "etcd-3.example.org", "etcd4")
ODD = ("ETCD5", "fd00::6", "10.0.0.011", "10.7", "1234")
"""What ssh may spell otherwise."""
ALIKE = {
    "nothing": "",
    "Debian's": "Host *\n    SendEnv LANG LC_*\n    HashKnownHosts yes\n",
    "a user and a port": "User core\nPort 2222\nHost *\n  IdentityFile ~/.ssh/fleet\n",
}
EACH = {
    "a host's own": "Host etcd4\n  Port 2200\n",
    "all but one": "Host * !etcd4\n  Port 2200\n",
    "a match": "Match user root\n  Port 2200\n",
    "a token": "IdentityFile ~/.ssh/%h\n",
    "a jump": "ProxyJump bastion\n",
    "another file": "Include @HERE@/more\n",
}


@pytest.fixture
def asked(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """For whom ssh(1) was asked."""
    names: list[str] = []

    def ask(client: str, config: str | None, query: Query) -> Resolved:
        names.append(query.host)
        return query_ssh_config(client, config, query)

    monkeypatch.setattr(settings, "query_ssh_config", ask)
    return names


def config(directory: Path, text: str) -> str:
    """A configuration, beside another one that is for a single host."""
    (directory / "more").write_text("Host etcd4\n  Port 2201\n")
    (directory / "config").write_text(text.replace("@HERE@", str(directory)))
    return str(directory / "config")


@pytest.mark.parametrize("text", [*ALIKE.values(), *EACH.values()], ids=[*ALIKE, *EACH])
def test_a_shared_ssh_config_lookup_equals_per_host_lookups(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, asked: list[str], text: str
) -> None:
    path = config(tmp_path, text)
    fleet = Fleet("c", tuple(Host(f"h{number}", name) for number, name in enumerate((*HOSTS, *ODD))))
    ours = TargetResolver(fleet, config=path)
    found = [ours.resolve_target(host) for host in fleet.hosts]
    if text in ALIKE.values():
        assert asked == ["host", *ODD]
    else:
        assert set(HOSTS) <= set(asked)
    monkeypatch.setattr("fleetrecover.remote.config.parser.is_same_for_all_hosts", lambda _: False)
    each = TargetResolver(fleet, config=path)
    assert found == [each.resolve_target(host) for host in fleet.hosts]


def test_an_ssh_config_error_names_the_host_and_line(tmp_path: Path) -> None:
    path = config(tmp_path, "Port many\n")
    fleet = Fleet("c", (Host("h", HOSTS[0]),))
    with pytest.raises(Exception, match=r"10\.0\.0\.11: ssh rejects its configuration: .*line 1"):
        TargetResolver(fleet, config=path).resolve_target(fleet.hosts[0])
