"""Containers made by podman's command line; the documents were recorded with podman 4.3.1 (vfs, crun)."""

import copy
import json
from pathlib import Path
from typing import Any

import pytest

from fleetrecover.docker.argv import build_docker_run_argv, parse_docker_run_argv
from fleetrecover.docker.inspect import parse_inspect
from fleetrecover.docker.podman import is_podman_inspect, refuse_systemd_managed, why_cannot_fence
from fleetrecover.docker.rewrite import derive_isolated_container, require_isolated_if_forced
from fleetrecover.docker.spec import ContainerSpec, container_to_host_path
from fleetrecover.errors import Refused, Unsupported
from fleetrecover.etcd.config import EtcdConfig

CASES = Path(__file__).parent / "cases" / "podman"


def load(name: str) -> tuple[dict[str, Any], dict[str, Any]]:
    document = json.loads((CASES / f"{name}.json").read_text())
    return document["container"], document["image"]


@pytest.mark.parametrize("name", ["host", "entrypoint"])
def test_a_podman_create_command_round_trips(name: str) -> None:
    container, image = load(name)
    assert is_podman_inspect(container)
    spec = parse_inspect(container, image)
    made = container["Config"]["CreateCommand"]
    assert parse_docker_run_argv(build_docker_run_argv(spec, cli="podman", verb="create", detach=None)) == spec
    resolved = ["--env=INHERITED=from client" if word == "--env=INHERITED" else word for word in made]
    assert parse_docker_run_argv(resolved) == spec
    assert spec.image_id.startswith("sha256:")


@pytest.mark.parametrize("given", [("--env-file=/dev/stdin",), ("--env-file", "/e", "--env-file=/dev/stdin")])
def test_variables_from_an_env_file_are_read_from_the_container(given: tuple[str, ...]) -> None:
    """Ours comes by a pipe: a member that we have brought in must be understood at the next look."""
    container, image = load("host")
    plain, made = parse_inspect(container, image), container["Config"]["CreateCommand"]
    at = made.index(next(word for word in made if word in ("run", "create"))) + 1
    container["Config"]["CreateCommand"] = [
        *made[:at],
        *given,
        *(word for word in made[at:] if not word.startswith("--env=")),
    ]
    spec = parse_inspect(container, image)
    assert spec.environment == plain.environment
    assert dict(entry.partition("=")[::2] for entry in spec.env) == dict(
        entry.partition("=")[::2] for entry in plain.env
    )


def test_a_podman_container_is_read_and_isolated_like_a_docker_one() -> None:
    spec = parse_inspect(*load("host"))
    assert EtcdConfig.from_spec(spec).name == "etcd-node1.example.com"
    assert container_to_host_path(spec, "/var/lib/rancher/etcd/member") == "/var/lib/etcd/member"
    require_isolated_if_forced(derive_isolated_container(spec, name="q", data_host_path="/copy", labels={}))


def test_an_entrypoint_of_several_words_is_one_option() -> None:
    spec = parse_inspect(*load("entrypoint"))
    assert spec.entrypoint == ("/usr/local/bin/etcd", "--name=two")
    assert '--entrypoint=["/usr/local/bin/etcd", "--name=two"]' in build_docker_run_argv(spec, cli="podman")
    assert container_to_host_path(spec, "/data") == "/var/lib/containers/storage/volumes/anon/_data"
    assert EtcdConfig.from_spec(spec).name == "two"


@pytest.mark.parametrize(
    ("change", "error", "said"),
    [
        ({"CreateCommand": None}, Unsupported, "Config.CreateCommand: empty"),
        ({"CreateCommand": ["podman", "--root", "/r", "run", "img"]}, Unsupported, "--root"),
        ({"CreateCommand": ["podman", "run", "--pod", "p", "img"]}, Unsupported, "--pod"),
        ({"CreateCommand": ["podman", "play", "kube"]}, Unsupported, "not a `podman run`"),
        ({"Cmd": ["other"]}, Refused, "Config.Cmd"),
        ({"Env": ["ETCDCTL_API=2"]}, Refused, "ETCDCTL_API"),
    ],
)
def test_an_unreproducible_setting_is_named(change: dict[str, Any], error: type[Exception], said: str) -> None:
    container, image = load("host")
    container = copy.deepcopy(container)
    container["Config"] |= change
    with pytest.raises(error, match=said):
        parse_inspect(container, image)


@pytest.mark.parametrize("change", [{"Memory": 5}, {"CpuShares": 5}, {"CpusetCpus": "0"}])
def test_settings_updated_since_creation_are_refused(change: dict[str, Any]) -> None:
    container, image = load("host")
    container = copy.deepcopy(container)
    container["HostConfig"] |= change
    with pytest.raises(Refused, match=next(iter(change))):
        parse_inspect(container, image)


def test_the_current_restart_policy_overrides_the_create_command() -> None:
    """`podman update --restart`, which a recovery itself uses, leaves CreateCommand as it was."""
    container, image = load("host")
    for policy, text in (
        ({"Name": "no"}, ""),
        ({"Name": "on-failure", "MaximumRetryCount": 3}, "on-failure:3"),
        ({"Name": "always"}, "always"),
    ):
        changed = copy.deepcopy(container)
        changed["HostConfig"]["RestartPolicy"] = policy
        assert parse_inspect(changed, image).restart == text


IMAGE = {"Id": "a" * 64, "RepoTags": ["q.io/etcd:3"], "Config": {"Cmd": ["etcd"], "Volumes": {"/data": {}}}}


def short(*words: str, **more: Any) -> dict[str, Any]:
    """As little as podman says of a container that was made by these words; what is not set is null or not there."""
    config = {"CreateCommand": ["podman", *words], "Cmd": None, "Env": None, **more.pop("Config", {})}
    return {"Image": "a" * 64, "Name": None, "Mounts": None, "HostConfig": None, "Config": config, **more}


@pytest.mark.parametrize(
    ("document", "podmans"),
    [
        ({"OCIRuntime": "crun"}, True),
        ({"Config": {"CreateCommand": None}}, True),
        ({"Config": {"Cmd": ["etcd"]}, "HostConfig": {"Runtime": "runc"}}, False),
        ({"Config": None}, False),
    ],
)
def test_podman_inspect_output_is_distinguished_from_dockers(document: dict[str, Any], podmans: bool) -> None:
    assert is_podman_inspect(document) is podmans


def test_a_container_without_a_create_command_is_refused() -> None:
    with pytest.raises(Unsupported, match=r"Config\.CreateCommand: empty"):
        parse_inspect({"OCIRuntime": "crun", "Config": None})
    refuse_systemd_managed({"OCIRuntime": "crun", "Config": None})
    assert parse_inspect(short("run", "etcd:3", Image=None)).image_id == ""


def test_a_minimal_create_command_gives_a_minimal_spec() -> None:
    spec = parse_inspect(short("container", "run", "etcd:3"))
    assert spec == ContainerSpec("etcd:3")
    assert spec.image_id == "sha256:" + "a" * 64
    assert parse_inspect(short("run", "etcd:3", ImageName="q.io/etcd:3")).image == "q.io/etcd:3"
    for name, retries, text in (
        ("on-failure", None, "on-failure"),
        ("always", None, "always"),
        ("always", 3, "always"),
        (None, None, ""),
    ):
        host = {"RestartPolicy": {"Name": name, "MaximumRetryCount": retries}}
        assert parse_inspect(short("run", "etcd:3", HostConfig=host)).restart == text


def test_the_images_default_command_is_omitted_from_the_spec() -> None:
    found = short("run", "q.io/etcd:3", ImageName="q.io/etcd:3", Config={"Cmd": ["etcd"]})
    found["Mounts"] = [{"Type": "volume", "Name": "b" * 64, "Source": "/s", "Destination": "/data"}]
    spec = parse_inspect(found, IMAGE)
    assert (spec.image, spec.command, spec.argv) == ("q.io/etcd:3", None, ("etcd",))


@pytest.mark.parametrize(
    ("given", "shown", "said"),
    [
        (("A=1", "A=2"), ["A=2"], ""),
        (("A=1", "A=2"), ["A=1"], "Config.Env: A"),
        (("A=1",), [], "Config.Env: A"),
        (("A",), ["A=of the client"], ""),
        (("A",), [], ""),
    ],
)
def test_the_last_value_of_a_variable_must_match_the_inspected_one(
    given: tuple[str, ...], shown: list[str], said: str
) -> None:
    found = short("run", *(f"--env={entry}" for entry in given), "etcd:3", Config={"Env": shown})
    if said:
        with pytest.raises(Refused, match=said):
            parse_inspect(found)
    else:
        assert parse_inspect(found).environment == dict([entry.split("=") for entry in shown])


def volume(destination: str) -> dict[str, str]:
    return {"Type": "volume", "Name": "b" * 64, "Source": "/s", "Destination": destination}


@pytest.mark.parametrize(
    ("words", "mounts", "image", "said"),
    [
        ((), [volume("/data")], IMAGE, ""),
        ((), [volume("/data")], None, ""),  # the image may have asked for it: nobody knows
        ((), [volume("/data"), volume("/more")], IMAGE, "Mounts has /more"),
        ((), [], IMAGE, "Config.Volumes has /data"),
        (("--volume=/a:/data/",), [{"Type": "bind", "Source": "/a", "Destination": "/data"}], IMAGE, ""),
        (("--volume=/a:/data",), [{"Type": "bind", "Source": "/b", "Destination": "/data"}], IMAGE, "Mounts has /b"),
        (("--tmpfs=/data/",), [], IMAGE, ""),
        (("--volume=/own",), [volume("/own")], None, ""),
        ((), [{"Type": "bind", "Source": "/a", "Destination": "/b"}], None, "Mounts has /b"),
    ],
)
def test_mounts_that_differ_from_the_create_command_are_refused(
    words: tuple[str, ...], mounts: list[dict[str, str]], image: dict[str, Any] | None, said: str
) -> None:
    found = short("run", *words, "q.io/etcd:3", Mounts=mounts)
    if said:
        with pytest.raises(Refused, match=said):
            parse_inspect(found, image)
    else:
        parse_inspect(found, image)


@pytest.mark.parametrize(
    ("cli", "version", "can"),
    [
        ("docker", "1.13.1", True),
        ("podman", "4.3.1", False),
        ("/usr/bin/podman", "5.0.3", False),
        ("podman", "5.1.0", True),
        ("podman", "5.10.2-dev", True),
        ("podman", "", False),
    ],
)
def test_only_newer_podmans_can_fence(cli: str, version: str, can: bool) -> None:
    assert (why_cannot_fence(cli, version) == "") is can


SUPERVISED = ("--cidfile=/run/x", "--cidfile", "/run/y", "--replace", "--cgroups=split", "--sdnotify", "conmon")


def test_options_added_by_a_systemd_unit_are_not_part_of_the_spec() -> None:
    """As a quadlet's does. Whoever would make another by hand is told of the unit."""
    container, image = load("host")
    plain, made = parse_inspect(container, image), container["Config"]["CreateCommand"]
    refuse_systemd_managed(container)
    at = made.index(next(word for word in made if word in ("run", "create"))) + 1
    container["Config"]["CreateCommand"] = [*made[:at], *SUPERVISED, *made[at:]]
    assert parse_inspect(container, image) == plain
    with pytest.raises(Unsupported, match=r"a systemd unit \(--cidfile=/run/x, --cidfile, --replace"):
        refuse_systemd_managed(container)
