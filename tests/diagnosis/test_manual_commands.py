"""Suggested manual commands use the inventory's SSH settings and are quoted for the shell."""

import shlex
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover.diagnosis.advice import (
    format_rename_data_command,
    format_ssh_line,
    pull_image_advice,
    restore_own_database_advice,
    undo_first_advice,
)
from fleetrecover.facts import DataDir, RunDir, RunManifest
from fleetrecover.model import Fleet, Host, SshSettings
from fleetrecover.runtime import containers, static_pod, systemd
from tests.fakes.surveys import node, survey

HOST = Host("etcd1", "10.0.0.1")
ELSEWHERE = SshSettings("root", 2222, Path("/keys/id"), Path("/keys/known hosts"), "ops@gate:22")


@pytest.mark.parametrize(
    ("ssh", "host", "words"),
    [
        (SshSettings(), HOST, ["ssh", "10.0.0.1", "a && b"]),
        (SshSettings("root", 22, Path("/root/.ssh/id_ed25519")), HOST, ["ssh", "root@10.0.0.1", "a && b"]),
        (SshSettings(sudo=True), HOST, ["ssh", "-t", "10.0.0.1", "sudo a && sudo b"]),
        (
            SshSettings("root"),
            Host("e", "h", user="ops", port=23),
            ["ssh", "-t", "-p", "23", "ops@h", "sudo a && sudo b"],
        ),
        (
            ELSEWHERE,
            Host("e", "h", user="ops", port=22, key=Path("/own"), gateway="none"),
            ["ssh", "-t", "-i", "/own", "-o", 'UserKnownHostsFile="/keys/known hosts"', "ops@h", "sudo a && sudo b"],
        ),
        (
            ELSEWHERE,
            HOST,
            [
                *("ssh", "-p", "2222", "-i", "/keys/id", "-o", 'UserKnownHostsFile="/keys/known hosts"'),
                *("-J", "ops@gate:22", "root@10.0.0.1", "a && b"),
            ],
        ),
    ],
)
def test_the_ssh_command_uses_the_inventorys_login_settings(ssh: SshSettings, host: Host, words: list[str]) -> None:
    assert shlex.split(format_ssh_line(Fleet("prod", (host,), ssh), host, "a && b")) == words


@pytest.mark.parametrize("command", ['echo "$HOME"', "sh -c 'a `b` \\ !'", "it's"])
def test_nothing_is_expanded_on_the_bastion(command: str) -> None:
    assert shlex.split(format_ssh_line(Fleet("prod", ()), HOST, command)) == ["ssh", "10.0.0.1", command]


@pytest.mark.parametrize("runtime", ["docker", "static-pod", "systemd"])
def test_a_database_is_restored_by_fleetrecover_on_every_runtime(runtime: str) -> None:
    there = replace(node(1), host=replace(HOST, runtime=runtime))
    told = restore_own_database_advice(there)
    assert "fleetrecover snapshot restore" in told and "/var/lib/etcd/member/snap/db" in told


def test_of_two_runs_with_backups_the_later_is_undone_first() -> None:
    run_dirs = tuple(
        RunDir(run, f"/k/{run}", RunManifest(run, "prod", "etcd1", "", "reset"), original=True) for run in ("r1", "r2")
    )
    assert undo_first_advice(node(1, run_dirs=run_dirs)).startswith("`fleetrecover undo r2`")


def test_paths_with_a_space_stay_one_word() -> None:
    data = DataDir("/my etcd", "/my etcd", True, True, "/my etcd.fleetrecover", wal="/my wal")
    *_, remote = shlex.split(format_ssh_line(Fleet("c", ()), HOST, format_rename_data_command(data, "old")))
    assert shlex.split(remote) == ["mv", "/my etcd/member", "/my etcd/member.old", "&&", "mv", "/my wal", "/my wal.old"]


@pytest.mark.parametrize(
    "manual_commands",
    [containers.Containers().manual_commands, systemd.ServiceManualCommands(), static_pod.PodManualCommands()],
)
def test_a_directory_with_a_space_is_copied_as_one_word(manual_commands) -> None:
    *_, source, target = shlex.split(manual_commands.copy_out("etcd", "/my etcd", "/my copy"))
    assert (source.endswith("/my etcd"), target) == (True, "/my copy")


@pytest.mark.parametrize(
    ("command", "remote"),
    [
        ("ls /a; docker ps", "sudo sh -c 'ls /a; docker ps'"),
        ("a && b >/etc/c", "sudo a && sudo sh -c 'b >/etc/c'"),
        ("mv '/a && b' '/c*' && d", "sudo mv '/a && b' '/c*' && sudo d"),
        ("docker logs $(docker ps -q)", "sudo docker logs $(sudo docker ps -q)"),
    ],
)
def test_with_sudo_every_part_of_a_command_runs_as_root(command: str, remote: str) -> None:
    assert shlex.split(format_ssh_line(Fleet("prod", (), SshSettings(sudo=True)), HOST, command))[-1] == remote


def test_a_service_is_told_in_words_to_install_its_binaries() -> None:
    there = replace(node(1), host=replace(HOST, runtime="systemd"))
    assert pull_image_advice(survey(there), there, "/opt/bin/etcd:v3.5.9") == "install etcd 3.5.9 in /opt/bin on etcd1"
