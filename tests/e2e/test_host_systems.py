"""A save, a reseed, a reset and a restore on hosts that imitate a hardened RHEL 9, and a system that has only busybox."""

import shutil
import subprocess
from pathlib import Path

import pytest

from tests.e2e.builders import logged_in_as
from tests.e2e.newcomer import newcomer_fixture  # noqa: F401 - a lab that is removed afterwards
from tests.e2e.outages import assert_whole
from tests.e2e.snapshots import restored, saved
from tests.e2e.tool import Tool, original_containers

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(1800)]

OWNER, DATA = "52034:52034", "/var/lib/etcd"

AS_ETCDS_USER = f"set -e; docker stop etcd; docker rm etcd; chown -R {OWNER} {DATA} /etc/kubernetes/ssl\n"

RHEL = f"""set -e
ln -sf bash /usr/bin/sh; ln -sf gawk /usr/bin/awk; rm -f /usr/bin/perl
localedef -i zh_CN -f UTF-8 zh_CN.UTF-8; ln -sf /usr/share/zoneinfo/Asia/Shanghai /etc/localtime
sed -i 's,^\\(ops:.*:\\)[^:]*$,\\1/bin/bash,' /etc/passwd
echo 'export LANG=zh_CN.UTF-8 LC_ALL=zh_CN.UTF-8; umask 077; readonly TMOUT=900; export TMOUT' >/home/ops/.bashrc
echo 'Defaults use_pty, umask=0077, secure_path=/usr/sbin:/usr/bin, env_keep+="LANG LC_ALL"' >/etc/sudoers.d/hardened
for each in /tmp /var/tmp /dev/shm; do mkdir -p $each; mount -t tmpfs -o noexec,nosuid,nodev,mode=1777 tmpfs $each; done

docker stop etcd; truncate -s 1G /opt/data.img; mkfs.xfs -q /opt/data.img; mv {DATA}/member /opt/
echo '/opt/data.img {DATA} xfs loop 0 0' >>/etc/fstab; mount {DATA}; chmod 700 {DATA}; mv /opt/member {DATA}/

echo 'Authorized use only.' >/etc/issue.net
cat - /etc/ssh/sshd_config >/etc/ssh/hardened <<END
PermitRootLogin no
MaxSessions 2
MaxStartups 2:30:4
DisableForwarding yes
Banner /etc/issue.net
END
mv /etc/ssh/hardened /etc/ssh/sshd_config; sshd -t; kill -HUP "$(cat /run/sshd.pid)"
"""

ONLY_ETCDS_PORTS = """
iptables -A INPUT -s {peer} -p tcp --syn --dport 2379:2380 -j ACCEPT; iptables -A INPUT -s {peer} -p tcp --syn -j REJECT
"""

BUSYBOX = """set -e
sed -i s,/bin/bash$,/bin/sh, /etc/passwd; cd /usr/bin; rm -f openssl perl curl bash
for applet in $(busybox --list); do
  case $applet in busybox | setsid) continue ;; esac  # this setsid would start a shell that has every applet
  if [ -e "$applet" ]; then busybox ln -sf busybox "$applet"; fi
done
"""


def unpack(lab, directory, *packages):
    """Put Debian packages on the hosts alone. On this machine, gawk would become everybody's awk."""
    if subprocess.run(
        ["apt-get", "download", "-qq", *packages], cwd=directory, capture_output=True, check=False
    ).returncode:
        pytest.skip(f"apt cannot download {', '.join(packages)}")
    for package in directory.glob("*.deb"):
        files = subprocess.run(["dpkg-deb", "--fsys-tarfile", package], capture_output=True, check=True).stdout
        for host in lab.hosts:
            lab.exec(host.name, ["tar", "-x", "--keep-directory-symlink", "-C", "/"], input=files).check_returncode()


def imitate_rhel(lab, tool, directory):
    if "xfs" not in Path("/proc/filesystems").read_text() or not Path("/usr/share/i18n/locales/zh_CN").exists():
        pytest.skip("this machine lacks XFS, or the package locales")
    unpack(lab, directory, "gawk", "libmpfr6", "libsigsegv2", "xfsprogs", "libinih1", "liburcu8*")
    for host in lab.hosts:
        firewall = [ONLY_ETCDS_PORTS.format(peer=other.address) for other in lab.hosts if other.name != host.name]
        lab.shell(host.name, RHEL + "".join(firewall))
    return logged_in_as(tool, directory, 'user = "ops"', "sudo = true")


def imitate_busybox(lab, tool, directory):
    if shutil.which("busybox") is None:
        pytest.skip("busybox is not installed")
    for host in lab.hosts:
        lab.shell(host.name, BUSYBOX)
    return tool


def lose_data(lab, *names):
    """Docker creates a lost data directory again, for root. A mount point stays."""
    for script in ("docker stop etcd", f"rm -rf {DATA} 2>/dev/null; docker start etcd"):
        for name in names:
            lab.shell(name, script)


@pytest.mark.parametrize("imitate", [imitate_rhel, imitate_busybox], ids=["rhel", "busybox"])
def test_every_key_comes_back_and_belongs_to_etcds_user(newcomer, imitate, tmp_path):
    lab, __ = newcomer(3, "3.5.30")
    if Path(f"/proc/{lab.pid('etcd1')}/root/usr/bin").stat().st_dev == Path("/usr/bin").stat().st_dev:
        pytest.skip("the lab's hosts share this machine's /usr")
    tool = Tool(lab.inventory, tmp_path / "state")
    commands = {host.name: tool.run("run-config", host.name).out for host in lab.hosts}
    written = lab.client().fill("/before/", 300)
    tool = imitate(lab, tool, tmp_path)
    for name, command in commands.items():
        lab.shell(name, AS_ETCDS_USER + command.replace("docker run", f"docker run --user={OWNER}", 1))
    lab.wait_healthy()
    before, snapshot = original_containers(lab), saved(tool, "one")["name"]

    for method in ("reseed", "reset", "restore"):
        lose_data(lab, "etcd2", "etcd3")
        if method == "restore":
            lab.shell("etcd3", f"docker stop etcd; rm -rf {DATA} 2>/dev/null || true")
            restored(tool, lab, snapshot)
        else:
            assert tool.recover(lab.name, "--method", method).code == 0
        assert_whole(lab, tool, written)
        assert original_containers(lab) == before
        for host in lab.hosts:
            owners = f"stat -c %u:%g {DATA} $(find {DATA}/member ! -name '*.tmp') | sort -u"
            assert lab.shell(host.name, owners).split() == [OWNER]
