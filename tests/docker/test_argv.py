"""Command lines in every spelling, and what cannot be said on one."""

import shlex
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover.docker.argv import (
    build_docker_run_argv,
    container_spec_to_json,
    env_file_lines,
    env_passed_by_name,
    format_docker_run,
    list_spec_secrets,
    mask_spec_secrets,
    parse_docker_run_argv,
    seccomp_profile,
)
from fleetrecover.docker.parts import Device, DeviceRequest, Endpoint, Healthcheck, Mount, Port, Throttle
from fleetrecover.docker.spec import ContainerSpec
from fleetrecover.errors import Unsupported, UsageError

CANONICAL = [
    "docker run --detach --network=host --restart=always --env=A=1 img etcd --name=x",
    "docker run --name=a --network=lan --network-alias=e --ip=172.31.7.9 --mac-address=02:42:ac:1f:07:99 img",
    "docker run --publish=127.0.0.1:2379:2379 --publish=53:53/udp --publish=80 '--publish=[::1]:1:1' --expose=90 img",
    "docker run --volume=/a:/b:ro,z --volume=v:/c --volume=/anon --mount=type=bind,src=/a,dst=/d,readonly img",
    "docker run '--mount=type=volume,dst=/d,volume-driver=local,\"volume-opt=o=a,b\"' img",
    "docker run --tmpfs=/run --tmpfs=/t:size=1m --shm-size=1g --memory=64m --memory-swap=-1 --cpus=1.5 img",
    "docker run --ulimit=nofile=1:2 --ulimit=core=-1 --sysctl=net.core.somaxconn=1 --label=a=b=c --label=d= img",
    "docker run --privileged --cap-add=ALL --cap-drop=MKNOD --read-only --init=false --pids-limit=-1 img",
    "docker run --device=/dev/fuse --device=/dev/a:/dev/b:r --gpus=all --device-read-bps=/dev/sda:1048576 img",
    'docker run \'--gpus=driver=nvidia,"device=0,1","capabilities=compute,utility"\' img',
    "docker run --log-driver=syslog '--log-opt=tag=a b' '--health-cmd=x || exit 1' --health-interval=90s img",
    "docker run --no-healthcheck --stop-signal=SIGINT --stop-timeout=0 --oom-score-adj=-5 img --env=NOT=OURS -d",
    "docker run --link=other:o --add-host=h:10.0.0.1 --dns=10.0.0.2 --dns-search=x.y --dns-opt=ndots:2 img",
    "docker run --entrypoint= img sh -c 'a b'",
    "docker run --entrypoint=/bin/sh --security-opt=label=disable --security-opt=systempaths=unconfined img",
    "docker run --network=name=lan,driver-opt=a=b --network=name=wan,alias=x,ip=10.1.1.1 img",
    "docker run --network=name=default,gw-priority=5 img",
    "docker run --network=default --network=name=wan,ip6=fd00::1,link-local-ip=169.254.1.1,gw-priority=5 img",
    "docker run --network=lan --ip6=fd00::1 --link-local-ip=169.254.1.1 --link-local-ip=fe80::1 img",
    "docker run --device=/dev/fuse --device=vendor.com/gpu=0 --device=vendor.com/gpu=1 img",
    "docker run --attach=stdout img",
    "docker run --interactive --attach=stdin --attach=stderr img",
]


@pytest.mark.parametrize("text", CANONICAL)
def test_the_canonical_form_is_kept_word_for_word(text: str) -> None:
    line = tuple(shlex.split(text))
    spec = parse_docker_run_argv(line)
    assert set(build_docker_run_argv(spec, detach=None)) == set(line)
    assert parse_docker_run_argv(build_docker_run_argv(spec, detach=None)) == spec
    assert build_docker_run_argv(
        parse_docker_run_argv(build_docker_run_argv(spec, detach=None)), detach=None
    ) == build_docker_run_argv(spec, detach=None)


SPELLINGS = [
    (
        "docker run -d -e A=1 -eB=2 -e=C=3 --env D=4 --env=E=5 -v /a:/b -p 80:80 -l x=y img",
        "docker run -d --env A=1 --env B=2 --env C=3 --env D=4 --env E=5 --volume /a:/b --publish 80:80 --label x=y img",
    ),
    (
        "docker run -u 7 -w /s -h node -c 5 -m 1g img",
        "docker run --user 7 --workdir /s --hostname node --cpu-shares 5 --memory 1073741824 img",
    ),
    ("docker run -dit img", "docker run --detach=true --interactive --tty=1 img"),
    ("docker run -itd -P img", "docker container run --tty --interactive --detach --publish-all img"),
    (
        "docker run --net host --net-alias a --dns-option x img",
        "docker run --network=host --network-alias=a --dns-opt=x img",
    ),
    ("docker run --restart no --network default img", "docker run --restart= img"),
    ("docker run -p 8000-8001:80-81 img", "docker run -p 8000:80 -p 8001:81/tcp img"),
    ("docker run --expose 90-91/udp -p 90:90/udp img", "docker run --expose 91/udp -p 90:90/udp img"),
    ("docker run --privileged=false --rm=false img", "docker run img"),
    ("docker run --ulimit nofile=5:5 --link x img", "docker run --ulimit nofile=5 --link x:x img"),
    ("docker run --health-interval=1m30s img", "docker run --health-interval 90s img"),
    ("docker run --detach=false --no-healthcheck=false -t=false img", "docker run img"),
    ("docker run -a STDERR img", "docker run --attach stderr img"),
    (
        "docker run --network name=x,alias=a,ip=10.0.0.1,ip6=fd00::1,link-local-ip=169.254.1.1 img",
        "docker run --net x --net-alias a --ip 10.0.0.1 --ip6 fd00::1 --link-local-ip 169.254.1.1 img",
    ),
    ("""podman run --entrypoint '["tini"]' img""", "podman run --entrypoint tini img"),
    ("podman run --entrypoint true img", "docker run --entrypoint true img"),
    ("docker run --pull never --quiet --cidfile /x img", "docker run img"),
    ("docker run -- img", "docker create img"),
    (
        "podman run --mount type=bind,source=/a,target=/b,ro img",
        "docker run --mount readonly,dst=/b,src=/a,type=bind img",
    ),
]


def test_a_lone_dash_is_the_image_and_a_seccomp_profile_may_be_inline() -> None:
    assert parse_docker_run_argv(("docker", "run", "-", "-d")) == ContainerSpec("-", command=("-d",))
    profile = '{"defaultAction":"SCMP_ACT_ALLOW"}'
    assert (
        seccomp_profile(parse_docker_run_argv(("docker", "run", f"--security-opt=seccomp={profile}", "img"))) == profile
    )


@pytest.mark.parametrize(("one", "other"), SPELLINGS)
def test_spellings_of_one_command_are_one_spec(one: str, other: str) -> None:
    assert parse_docker_run_argv(shlex.split(one)) == parse_docker_run_argv(shlex.split(other))


def test_the_runbooks_rke_command_is_parsed() -> None:
    spec = parse_docker_run_argv(
        shlex.split(
            "docker run --name=etcd --restart=always -d --net=host -e ETCDCTL_API=3 --env ETCD_NAME=x"
            " -v /var/lib/etcd:/var/lib/rancher/etcd/:z --label io.rancher.rke.container.name=etcd"
            " rancher/coreos-etcd:v3.4.3-rancher1 /usr/local/bin/etcd --name=etcd-node1 --client-cert-auth"
        )
    )
    assert spec == ContainerSpec(
        image="rancher/coreos-etcd:v3.4.3-rancher1",
        name="etcd",
        restart="always",
        attach=(),
        network="host",
        env=("ETCDCTL_API=3", "ETCD_NAME=x"),
        binds=("/var/lib/etcd:/var/lib/rancher/etcd/:z",),
        labels=(("io.rancher.rke.container.name", "etcd"),),
        command=("/usr/local/bin/etcd", "--name=etcd-node1", "--client-cert-auth"),
    )


@pytest.mark.parametrize(
    ("text", "named"),
    [
        ("docker run --isolation hyperv img", "--isolation"),
        ("docker run --wibble img", "--wibble"),
        ("docker run -z img", "-z"),
        ("docker run --env-file /x img", "--env-file=/x"),
        ("docker run -v ./data:/x img", "./data"),
        ("docker run --security-opt seccomp=/p.json img", "seccomp=/p.json"),
        ("docker run --platform linux/arm64 img", "--platform"),
    ],
)
def test_an_unsupported_option_is_named(text: str, named: str) -> None:
    for files in (None, {"/another": ""}):
        with pytest.raises(Unsupported, match=named):
            parse_docker_run_argv(shlex.split(text), files=files)


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("docker", "not a `docker run`"),
        ("docker container", "not a `docker run`: 'docker container'"),
        ("docker container ls x", "not a `docker run`: 'docker container ls'"),
        ("docker ps img", "not a `docker run`: 'docker ps img'"),
        ("docker run", "no image"),
        ("docker run --env", "--env needs a value"),
        ("docker run -m lots img", "not a size: 'lots'"),
        ("docker run -p x img", "--publish: cannot read 'x'"),
        ("docker run --tty=maybe i", "not a boolean: 'maybe'"),
        ("docker run --network alias=a img", "--network: no name in 'alias=a'"),
    ],
)
def test_arguments_that_docker_rejects_are_a_usage_error(text: str, said: str) -> None:
    with pytest.raises(UsageError, match=said):
        parse_docker_run_argv(shlex.split(text))


def test_files_named_by_options_are_read_from_the_supplied_contents() -> None:
    files = {"/e": "# no\nA=1\n\n  B= 2 \n", "/l": "x=y\n", "/p": '{ "defaultAction": "SCMP_ACT_ALLOW" }'}
    line = "docker run --env-file /e --label-file /l --security-opt seccomp=/p -e A=3 img"
    spec = parse_docker_run_argv(shlex.split(line), files=files)
    assert spec.env == ("A=1", "B= 2 ", "A=3")
    assert spec.environment == {"A": "3", "B": " 2 "}
    assert spec.label("x") == "y"
    assert seccomp_profile(spec) == '{"defaultAction":"SCMP_ACT_ALLOW"}'
    with pytest.raises(Unsupported, match="SecurityOpt"):
        build_docker_run_argv(spec)
    assert "--security-opt=seccomp=/q" in build_docker_run_argv(spec, seccomp_file="/q")
    assert format_docker_run(spec).startswith("cat > ./container-seccomp.json <<'END-OF-PROFILE'\n{")


def test_the_environment_stays_off_the_command_line() -> None:
    spec = ContainerSpec("img", env=("A=secret1", "odd-name.x=secret2", "MULTI=two\nsecret3", "CR=secret4\r", "NONE"))
    line = build_docker_run_argv(spec, env_file="/dev/fd/3")
    assert "secret" not in " ".join(line)
    assert [word for word in line if "env" in word] == [
        "--env-file=/dev/fd/3",
        "--env=MULTI",
        "--env=CR",
        "--env=NONE",
    ]
    assert env_file_lines(spec) == ("A=secret1", "odd-name.x=secret2")
    assert env_passed_by_name(spec) == {"MULTI": "two\nsecret3", "CR": "secret4\r", "NONE": None}
    read = parse_docker_run_argv(line, files={"/dev/fd/3": "\n".join(env_file_lines(spec))})
    assert set(read.env) == {"A=secret1", "odd-name.x=secret2", "MULTI", "CR", "NONE"}


@pytest.mark.parametrize(
    ("entry", "fits"),
    [
        ("A=", True),
        ("odd-name.x=a 'b' #c", True),
        ("A= b", True),
        ("A=b\r", False),
        ("A=b\nc", False),
        ("A=\0", False),
        ("A=\udcff", False),
        ("A=" + "x" * 59_997, True),
        ("A=" + "x" * 59_998, False),
        ("A=" + "x" * 65_536, False),
        ("A", False),
    ],
)
def test_a_variable_uses_the_env_file_only_if_it_survives_unchanged(entry: str, fits: bool) -> None:
    """The others the client takes from its own environment."""
    spec = ContainerSpec("img", env=(entry,))
    assert env_file_lines(spec) == ((entry,) if fits else ())
    assert list(env_passed_by_name(spec)) == ([] if fits else ["A"])


@pytest.mark.parametrize("entry", ["#A=1", "a b=1", "\u00e4=1", "=1"])
def test_a_variable_name_invalid_in_both_env_file_and_shell_is_refused(entry: str) -> None:
    with pytest.raises(Unsupported, match="cannot be passed in an env file or through a shell"):
        env_passed_by_name(ContainerSpec("img", env=(entry,)))


def test_a_variable_that_cannot_be_passed_is_named_without_its_value() -> None:
    with pytest.raises(Unsupported, match="a name") as caught:
        build_docker_run_argv(ContainerSpec("img", env=("a name=secret\n",)), env_file="/dev/fd/3")
    assert "secret" not in caught.value.message


def test_masked_hides_what_looks_secret_and_leaves_paths() -> None:
    spec = ContainerSpec(
        "img",
        env=("ETCD_ROOT_PASSWORD=x", "ETCDCTL_USER=root:x", "ETCDCTL_KEY=/etc/k.pem", "AWS_SECRET_ACCESS_KEY=x", "A=x"),
    )
    assert [entry.partition("=")[2] for entry in mask_spec_secrets(spec).env] == [
        "***",
        "***",
        "/etc/k.pem",
        "***",
        "***",
    ]


def test_masking_hides_secrets_in_every_field() -> None:
    spec = ContainerSpec(
        "img",
        env=("DATABASE_URL=postgres://u:hunter2@h/d", "ETCD_DISCOVERY=http://u:hunter3@h/x", "ETCD_NAME=n1", "E="),
        labels=(("registry-token", "hunter4"), ("a", "b")),
        log_opts=(("splunk-token", "hunter5"),),
        command=(
            "etcd",
            "--root-password=hunter6",
            "--key-file=/k.pem",
            "--initial-cluster-token=t",
            "http://u:hunter7@h",
        ),
    )
    shown = repr(mask_spec_secrets(spec))
    assert "hunter" not in shown
    assert all(kept in shown for kept in ("ETCD_NAME=n1", "/k.pem", "initial-cluster-token=t", "@h/x"))
    told = " ".join(list_spec_secrets(spec))
    assert all(f"hunter{number}" in told for number in range(2, 8))
    assert "n1" not in told


def test_masking_leaves_a_spec_without_secrets_unchanged() -> None:
    """Whoever reads a plan sees what is there; a value that is not there is no secret."""
    spec = ContainerSpec(
        "img",
        env=("PASSWORD", "TOKEN="),
        labels=(("token", ""), ("host", "n1")),
        command=(
            "etcd",
            "--auth-token=simple",
            "--auth-token",
            "simple",
            "token",
            "n1",
            "--password=",
            "--password",
            "--name=n1",
            "--key-file",
            "k.pem",
        ),
    )
    assert mask_spec_secrets(spec) == spec
    assert list_spec_secrets(spec) == ()


@pytest.mark.parametrize(
    ("words", "shown"),
    [
        (("etcd", "--discovery-password", "hunter2"), ("etcd", "--discovery-password", "***")),
        (("etcd", "--token", "hunter2", "hunter3"), ("etcd", "--token", "***", "hunter3")),
        (("etcd", "--token=hunter2", "hunter3"), ("etcd", "--token=***", "hunter3")),
        (("etcd", "--key-file", "/k", "--token=hunter2"), ("etcd", "--key-file", "/k", "--token=***")),
        (("etcd", "password=hunter2 in a word"), ("etcd", "password=*** in a word")),
        (("sh", "-c", "PASSWORD=hunter2 etcd --name n1"), ("sh", "-c", "PASSWORD=*** etcd --name n1")),
        (("sh", "-c", "exec etcd --root-password hunter2 --name n1"), ("sh", "-c", "exec etcd --root-password *** --name n1")),
        (("sh", "-c", "etcd --root-password='hunter2 or so'; x"), ("sh", "-c", "etcd --root-password=***; x")),
        (("sh", "-c", "etcd --token --name=n1 --key /k"), ("sh", "-c", "etcd --token --name=n1 --key /k")),
        (("sh", "-c", "etcd --discovery http://hunter2:x@h/"), ("sh", "-c", "etcd --discovery http://***@h/")),
    ],
)  # fmt: skip
def test_the_value_of_a_secret_flag_is_hidden_however_it_is_given(
    words: tuple[str, ...], shown: tuple[str, ...]
) -> None:
    """In one word, in the next, or in a script. What is hidden is told, so that it is taken out of a log too."""
    spec = ContainerSpec("img", command=words)
    assert mask_spec_secrets(spec).command == shown
    assert mask_spec_secrets(replace(spec, command=None, entrypoint=words)).entrypoint == shown
    assert any("hunter2" in secret for secret in list_spec_secrets(spec)) == ("hunter2" in " ".join(words))
    assert "hunter3" not in list_spec_secrets(spec)


def test_secrets_are_listed_longest_first_without_ordinary_words() -> None:
    """One may be the beginning of another: taken out first, it would leave the rest of that."""
    spec = ContainerSpec(
        "img", env=("A=long", "B=longer-than-that", "C=yes", "D=a"), entrypoint=("x", "--token=longer")
    )
    assert list_spec_secrets(spec) == ("longer-than-that", "longer", "long")


@pytest.mark.parametrize(
    ("spec", "named"),
    [
        (ContainerSpec("i", healthcheck=Healthcheck(("CMD", "etcdctl"))), "Healthcheck.Test.*etcdctl"),
        (ContainerSpec("i", labels=(("a=b", "c"),)), "a=b"),
        (ContainerSpec("i", tmpfs=(("/a:b", ""),)), "Tmpfs.*/a:b"),
        (ContainerSpec("i", devices=(Device("/a:b", "/c"),)), "Devices.*/a:b"),
        (ContainerSpec("i", mounts=(Mount("bind", "/a ", "/b"),)), "Mounts.*src='/a '"),
        (ContainerSpec("i", device_requests=(DeviceRequest("", 2, ("0",)),)), "DeviceRequests"),
        (ContainerSpec("i", more_networks=(("n", Endpoint(links=("a:b",))),)), "Networks.n.Links"),
    ],
)
def test_a_setting_that_no_docker_option_expresses_is_named(spec: ContainerSpec, named: str) -> None:
    with pytest.raises(Unsupported, match=named):
        build_docker_run_argv(spec)


def test_a_start_in_the_foreground_is_kept_or_refused() -> None:
    assert "--attach=stdin" in build_docker_run_argv(ContainerSpec("i", attach=("stdin", "stderr")), detach=None)
    assert "--detach" in build_docker_run_argv(ContainerSpec("i", attach=()), detach=None)
    assert "--detach" not in build_docker_run_argv(ContainerSpec("i"), detach=None)
    with pytest.raises(Unsupported, match="AttachStdin"):
        build_docker_run_argv(ContainerSpec("i", attach=()), verb="create", detach=None)
    with pytest.raises(Unsupported, match="AttachStdin"):
        build_docker_run_argv(ContainerSpec("i", interactive=True, attach=("stdout",)), detach=None)
    assert build_docker_run_argv(ContainerSpec("i", attach=()), verb="create") == ("docker", "create", "i")


def test_an_entrypoint_of_several_words_leads_the_command() -> None:
    spec = ContainerSpec("i", entrypoint=("tini", "--", "etcd"), command=("--name=x",))
    assert build_docker_run_argv(spec) == (
        "docker",
        "run",
        "--detach",
        "--entrypoint=tini",
        "i",
        "--",
        "etcd",
        "--name=x",
    )
    assert parse_docker_run_argv(build_docker_run_argv(spec)).argv == spec.argv


def test_podman_is_given_an_entrypoint_of_several_words_as_it_is() -> None:
    words = ContainerSpec("i", entrypoint=("tini", "--", "etcd"))
    line = build_docker_run_argv(words, cli="/usr/bin/podman")
    assert line == ("/usr/bin/podman", "run", "--detach", '--entrypoint=["tini", "--", "etcd"]', "i")
    assert parse_docker_run_argv(line).entrypoint == words.entrypoint
    assert "--entrypoint=tini" in build_docker_run_argv(ContainerSpec("i", entrypoint=("tini",)), cli="podman")
    for odd in ("docker run --entrypoint '[\"tini\"]' i", "podman run --entrypoint '[tini' i"):
        assert parse_docker_run_argv(shlex.split(odd)).entrypoint == (shlex.split(odd)[3],)


def test_links_of_a_network_are_given_once() -> None:
    spec = ContainerSpec("i", network="lan", endpoint=Endpoint(links=("a:b", "c:d")), links=("a:b",))
    assert [word for word in build_docker_run_argv(spec) if "--link" in word] == ["--link=c:d", "--link=a:b"]


def test_the_rendered_command_splits_back_into_its_arguments() -> None:
    spec = ContainerSpec("i", env=("A=a 'b' $c\n*",), command=("etcd", ""), publish=(Port("80"),), cpus=500_000_000)
    text = format_docker_run(spec)
    assert shlex.split(text.replace("\\\n", "")) == list(build_docker_run_argv(spec))
    assert text.splitlines()[0] == "docker run \\"
    assert text.endswith("\n")


def test_the_json_has_only_fields_that_are_set() -> None:
    spec = ContainerSpec(
        "i",
        labels=(("a", "b"),),
        publish=(Port("80", host="8080"),),
        device_read_bps=(Throttle("/dev/sda", 1),),
        mounts=(Mount("bind", "/a", "/b", read_only=True), Mount("tmpfs", "", "/c")),
    )
    assert container_spec_to_json(spec) == {
        "image": "i",
        "labels": {"a": "b"},
        "publish": [{"container": "80", "protocol": "tcp", "host": "8080"}],
        "device_read_bps": [{"path": "/dev/sda", "rate": 1}],
        "mounts": [
            {"kind": "bind", "source": "/a", "target": "/b", "read_only": True},
            {"kind": "tmpfs", "target": "/c"},
        ],
    }


NASTY = "$(touch pwned)`touch pwned`;touch pwned;'\"\\\n\x1b[2J\x9b2J\r%s%n& |\n"


def test_a_rendered_command_allows_no_shell_or_terminal_injection(tmp_path: Path) -> None:
    """Whatever a node says stands in it; sh gives the program exactly that."""
    spec = ContainerSpec(NASTY, env=(f"A={NASTY}",), labels=(("l", NASTY),), command=(NASTY, ""), hostname=NASTY)
    text = format_docker_run(spec)
    assert not {"\x1b", "\x9b", "\r"} & set(text)
    (tmp_path / "docker").write_text('#!/bin/sh\nfor word; do printf "%s\\0" "$word"; done\n')
    (tmp_path / "docker").chmod(0o755)
    for shell in ("sh", "bash"):
        done = subprocess.run(
            [shell],
            input=text.encode(),
            capture_output=True,
            check=True,
            cwd=tmp_path,
            env={"PATH": f"{tmp_path}:/bin"},
        )
        assert done.stdout.decode().split("\0")[:-1] == list(build_docker_run_argv(spec))[1:]
    assert [path.name for path in tmp_path.iterdir()] == ["docker"]


def test_a_seccomp_profile_does_not_end_its_here_document(tmp_path: Path) -> None:
    profile = '{"a": "\nEND-OF-PROFILE\ntouch pwned\n"}'
    text = format_docker_run(ContainerSpec("i", security_opts=(f"seccomp={profile}",), name="n"))
    with pytest.raises(Unsupported, match="has control characters"):
        format_docker_run(ContainerSpec("i", security_opts=('seccomp={"a": "\x1b"}',)))
    env = {"PATH": f"{tmp_path}:/bin"}
    (tmp_path / "docker").write_text("#!/bin/sh\n")
    (tmp_path / "docker").chmod(0o755)
    subprocess.run(["sh"], input=text.encode(), check=True, cwd=tmp_path, env=env)
    assert sorted(path.name for path in tmp_path.iterdir()) == ["docker", "n-seccomp.json"]
