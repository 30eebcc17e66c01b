"""RKE's hardened etcd (uid 52034) on hosts with busybox's chown, after Docker has recreated lost directories for root."""

import pytest

pytestmark = [pytest.mark.lab, pytest.mark.slow]

OWNER = "52034:52034"
DATA = "/var/lib/etcd"


@pytest.fixture
def hardened(fleet):
    lab, tool = fleet(3, "3.5.30")
    try:
        for host in lab.hosts:
            command = tool.run("run-config", host.name).out.replace("docker run", f"docker run --user={OWNER}", 1)
            lab.shell(
                host.name,
                f"set -e; docker stop etcd; docker rm etcd; chown -R {OWNER} {DATA} /etc/kubernetes/ssl\n"
                f'ln -s "$(command -v busybox)" /usr/local/bin/chown\n{command}',
            )
        lab.wait_healthy()
        yield lab, tool
    finally:
        for host in lab.hosts:
            lab.shell(
                host.name, f"rm -f /usr/local/bin/chown; mkdir -p {DATA}; chown -R 0:0 /etc/kubernetes/ssl {DATA}"
            )


@pytest.mark.parametrize("method", ["reseed", "reset", "restore"])
def test_new_data_belongs_to_etcds_user(hardened, method, tmp_path):
    lab, tool = hardened
    if method == "restore":
        assert tool.run("snapshot", "save", "--fetch", str(tmp_path)).code == 0
    for name in ("etcd2", "etcd3"):
        lab.shell(name, f"docker stop etcd; rm -rf {DATA}; docker start etcd")
    if method == "restore":
        [snapshot] = tmp_path.glob("*.zip")
        lab.shell("etcd3", f"docker stop etcd; rm -rf {DATA}")
        ran = tool.run("snapshot", "restore", str(snapshot), "--yes", lab.name)
        assert ran.code == 0, ran.err
    else:
        tool.recover(lab.name, "--method", method)
    for host in lab.status().hosts:
        assert host.healthy
        assert lab.shell(host.name, f"find {DATA} -printf '%U:%G\\n' | sort -u").split() == [OWNER]
