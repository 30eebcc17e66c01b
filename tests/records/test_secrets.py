"""A password that the process has met is in nothing that it writes."""

import json
import shlex
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover.docker.argv import build_docker_run_argv, mask_spec_secrets, parse_docker_run_argv
from fleetrecover.docker.passwords import find_container_passwords, find_script_passwords, mask_script_passwords
from fleetrecover.language import _
from fleetrecover.records.journal import Journal, read_events
from fleetrecover.records.saved_plan import format_plan_file, read_plan
from fleetrecover.remote.credentials import Credentials, SecretKind
from fleetrecover.report.events import Lines
from fleetrecover.util.secrets import exempt_from_masking, redact_secrets, register_secrets

PASSWORD = "planted4c1d"


@pytest.mark.parametrize("password", [PASSWORD, f'{PASSWORD}\'s "x"\\'])
def test_a_known_password_is_in_no_journal_log_or_plan(tmp_path: Path, password: str) -> None:
    Credentials().set_secret(SecretKind.SUDO, password, source="test")
    fields = {
        "error": _("{node}: {reason}", node="n1", reason=f"bad {password}"),
        "deep": [{"script": f"login {shlex.quote(password)}", "json": json.dumps(password), "path": Path(password)}],
    }
    journal, log = Journal.open("prod", "r1", tmp_path), Lines(pytest.fail)
    log.add_file(tmp_path / "log")
    journal.write("note", **fields)
    log.write("note", **fields)
    journal.close()
    (tmp_path / "plan").write_text(format_plan_file({"run": "r1", "fingerprint": "f", "notes": [fields["error"]]}))
    for path in (journal.path, tmp_path / "log", tmp_path / "plan"):
        assert PASSWORD not in path.read_text()
    assert read_events(journal.path, translatable=True)[0]["error"] == "n1: bad ***"
    assert read_plan(tmp_path / "plan").run == "r1"


def test_a_short_or_ordinary_password_does_not_garble_other_words() -> None:
    register_secrets("etcd", "x", "2380", "node")
    document = {"node": "etcd on node1 at x:23801", "text": "user:2380 node"}
    assert redact_secrets(document) == {"node": "etcd on node1 at x:23801", "text": "user:*** ***"}


@pytest.mark.parametrize("word", ["rancher", "kubernetes"])
def test_a_password_that_is_a_word_is_not_spelled_out_by_its_mask(word: str) -> None:
    register_secrets(word)
    names = {
        "script": f"mv /var/lib/{word}/etcd /etc/{word}; docker run -l io.{word}.rke {word}/etcd {word}-tools",
        "name": word,
    }
    assert redact_secrets(names) == names
    uses = f"sshpass -p{word} x; --user=root:{word} http://u:{word}@proxy; sh: {word}: not found; bad '{word}'."
    assert redact_secrets(uses) == uses.replace(word, "***")


def test_a_password_that_is_no_word_is_masked_in_a_path_too() -> None:
    register_secrets(PASSWORD)
    assert redact_secrets({"name": PASSWORD, "path": f"/a/{PASSWORD}.txt"}) == {"name": "***", "path": "/a/***.txt"}


def test_a_password_that_is_the_clusters_name_does_not_hide_that_name() -> None:
    register_secrets("shop", "other")
    exempt_from_masking("shop", None)
    assert redact_secrets("Cluster shop: bad other") == "Cluster shop: bad ***"


@pytest.mark.parametrize(
    "options",
    [
        [f"--health-cmd=redis-cli -a {PASSWORD} ping", "img"],
        [f"--env=ETCD_ROOT_PASSWORD=/{PASSWORD}", "img"],
        [f"--label=note=use {PASSWORD}", f"--env=ETCD_ROOT_PASSWORD={PASSWORD}", "img", "sh", "-c", f"in {PASSWORD}"],
        [f"--mount=type=volume,dst=/d,volume-opt=o=password={PASSWORD}", "img"],
        [f"--label=job=etcdctl --user root:{PASSWORD} defrag", "img"],
        ["img", "etcdctl", "--user", f"root:{PASSWORD}"],
        ["img", "sh", "-c", f"curl -u root:{PASSWORD} localhost"],
    ],
)
def test_a_password_is_masked_in_any_field_of_a_definition(options: list[str]) -> None:
    spec = parse_docker_run_argv(["docker", "run", *options])
    assert PASSWORD in " ".join(build_docker_run_argv(spec))
    assert PASSWORD not in repr(mask_spec_secrets(spec))


def test_names_and_addresses_are_not_taken_for_passwords() -> None:
    command = ("etcd", "--initial-cluster=keystone=https://a:2380", "--key-file=/k.pem", "--user", "1000:1000")
    spec = parse_docker_run_argv(
        ["docker", "run", "--env=MY_IP=10.0.0.1", "--env=ETCD_INITIAL_CLUSTER_TOKEN=production", "img"]
    )
    assert mask_spec_secrets(replace(spec, command=command)).command == command
    assert find_container_passwords(replace(spec, command=command)) == set()


@pytest.mark.parametrize(
    "command",
    [
        "sshpass -p {} ssh -W %h:%p jump",
        "env SSHPASS={} ssh jump",
        "ncat --proxy-auth me:{} %h %p",
        "socat - PROXY:proxy:%h:%p,proxyauth=me:{},proxyport=3128",
        "proxytunnel -p proxy:3128 -P me:{} -d %h:%p",
        "proxytunnel -p proxy:3128 -r far:443 --remproxyauth='me:{}' -d %h:%p",
    ],
)
def test_the_password_of_a_proxy_command_is_found_and_masked(command: str) -> None:
    assert find_script_passwords(command.format(PASSWORD)) == {PASSWORD}
    assert mask_script_passwords(command.format(PASSWORD)) == command.format("***")


@pytest.mark.parametrize(
    "command", ["ssh -R 2222:localhost:22 -W %h:%p jump", "socat - PROXY:proxy:%h:%p,proxyport=80"]
)
def test_a_proxy_command_without_a_password_is_shown_whole(command: str) -> None:
    assert mask_script_passwords(command) == command
