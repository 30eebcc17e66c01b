"""An operator who meets fleetrecover during the outage: no inventory yet, and nothing to go by but the screen."""

import os
import shlex
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from fleetrecover.lab import Lab
from tests import forked
from tests.e2e.advice import ACCOUNT, PASSWORD, RKE_ACCOUNT, add_account, add_rke_account, type_line
from tests.terminal import commands_in, next_of


@dataclass(frozen=True)
class Screen:
    code: int
    text: str

    @property
    def headline(self):
        return next(line for line in self.text.splitlines() if line.startswith("Cluster "))

    @property
    def commands(self):
        """The commands of the screen's `Next`."""
        return [
            line
            for line in commands_in(next_of(self.text))
            if line.startswith(("fleetrecover ", "ssh ", "for host in "))
        ]


@dataclass(frozen=True)
class Newcomer:
    lab: Lab
    home: Path
    user: str = "root"

    def with_sudo_password(self):
        """Return the same operator with an account whose sudo asks for a password."""
        add_account(self.lab)
        return replace(self, user=ACCOUNT)

    def with_rke_login(self):
        """Return the same operator with RKE's usual account, which is in the group `docker`."""
        add_rke_account(self.lab)
        return replace(self, user=RKE_ACCOUNT)

    def type(self, line):
        config = self.home / "ssh_config"
        config.write_text(
            f"IdentityFile {self.lab.directory}/id_ed25519\nIdentitiesOnly yes\nBatchMode yes\n"
            f"UserKnownHostsFile {self.lab.directory}/known_hosts\n"
        )
        if line.startswith("fleetrecover "):
            words = shlex.split(line)[1:]
            if words[0] == "recover":
                words += ["--yes", "prod"]
            settings = {"FLEETRECOVER_SSH_CONFIG": str(config), "FLEETRECOVER_STATE": str(self.home / "state")}
            if self.user == ACCOUNT:
                settings["FLEETRECOVER_SUDO_PASSWORD"] = PASSWORD
            code, out, err = forked.run(words, os.environ | settings, self.home, 900)
            print(f"$ {line}\n{err}{out}[exit {code}]\n", flush=True)
            return Screen(code, err + out)
        done = type_line(f'ssh() {{ command ssh -F {shlex.quote(str(config))} "$@"; }}; {line}')
        return Screen(done.code, done.text)

    def begin(self, address=None):
        """Run `init` and the command that it prints."""
        login = f"{self.user}@{address or self.lab.hosts[0].address}"
        sudo = " --sudo" if self.user == ACCOUNT else ""
        first = self.type(f"fleetrecover init --from {login} --cluster prod{sudo}")
        assert first.code == 0
        [line] = first.commands
        return self.type(line)

    def follow(self, screen):
        """Type the commands that a screen ends with. Each must succeed."""
        assert screen.commands
        for line in screen.commands:
            last = self.type(line)
            assert last.code == 0
        return last


@pytest.fixture(name="newcomer")
def newcomer_fixture(fleet, labs, tmp_path):
    """Like `fleet`, but the lab is removed afterwards, because these outages change the hosts themselves."""
    used = []

    def make(*shape, **options):
        lab, _ = fleet(*shape, **options)
        used.append(lab)
        return lab, Newcomer(lab, tmp_path)

    yield make
    for kind in [kind for kind, lab in labs.items() if lab in used]:
        labs.pop(kind).down()
