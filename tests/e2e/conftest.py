"""One lab for each fleet size and module run, given a fresh etcd cluster for every test."""

import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

import pytest

from fleetrecover.lab import Lab, conda
from fleetrecover.lab.gobuild import NoGo
from fleetrecover.lab.image import build_etcd_image
from fleetrecover.lab.layout import base_directory
from fleetrecover.lab.packages import choose_etcd_version
from tests.e2e.proxy import Line, proxied
from tests.e2e.snapshots import restored, saved
from tests.e2e.tool import Tool, end_started, inventory
from tests.e2e.undelete_judge import JudgedTool
from tests.e2e.work import Work

Fleet = Callable[..., tuple[Lab, Tool]]

ELECTION = 2000
"""Milliseconds: with RKE's 5000 the tests would do little else than wait for elections. The drill's test has RKE's."""


OWNER = "made-by"
"""The file in a lab's directory that says which process of the tests it belongs to."""


def process(pid: int) -> str:
    """The process with that id, by its start, too; empty where there is none."""
    try:
        return f"{pid} {Path(f'/proc/{pid}/stat').read_text().rpartition(')')[2].split()[19]}"
    except OSError:
        return ""


@pytest.fixture(scope="session")
def labs() -> Iterator[dict[str, Lab]]:
    """Labs by number of hosts, and whether Kubernetes' containers run there; made when first asked for.

    Those of a run that was killed, and could not take them away, go first.
    """
    for name in Lab.names():
        owner = base_directory() / name / OWNER
        if owner.exists() and owner.read_text() != process(int(owner.read_text().split()[0])):
            Lab.clear(name)
    made: dict[str, Lab] = {}
    yield made
    for lab in made.values():
        lab.down()


@pytest.fixture
def fleet(labs: dict[str, Lab], tmp_path: Path) -> Iterator[Fleet]:
    """`fleet(nodes, etcd)`: a lab with a fresh, healthy cluster, and the program on its inventory."""
    judged: list[JudgedTool] = []

    def make(
        nodes: int = 3,
        etcd: str = "3.4.23",
        *,
        kubernetes: bool = False,
        runtime: str = "docker",
        kubernetes_version: str = "",
    ) -> tuple[Lab, Tool]:
        etcd = choose_etcd_version(etcd, None)  # on Ubuntu, the default is the mirror's own etcd
        try:
            build_etcd_image(etcd, lambda _: None)
        except NoGo as error:
            pytest.skip(f"{error.message}: {error.hint}")
        kind = f"{'k' if kubernetes else 't'}{nodes}"
        if runtime != "docker":
            kind = f"{''.join(word[:2] for word in runtime.replace('-', ',').split(','))}{nodes}"  # one letter is ambiguous
        kind += kubernetes_version.replace(".", "-")
        for other, unused in labs.items():
            running = [host.name for host in unused.hosts if host.is_running]
            if other != kind and running:  # twenty etcds that nobody looks at take as much of two cores as a recovery
                unused.flush()
                unused.power_off(*running)
        if kind not in labs:
            labs[kind] = Lab.up(
                f"{kind}-{os.getpid()}",
                nodes=nodes,
                etcd=etcd,
                kubernetes=kubernetes,
                election=ELECTION,
                runtime=runtime,
                kubernetes_version=kubernetes_version,
            )
            (labs[kind].directory / OWNER).write_text(process(os.getpid()))
        else:
            labs[kind].reset_etcd(etcd)
        lab = labs[kind]
        if kubernetes_version:
            judged[:] = [JudgedTool(lab.inventory, tmp_path / "state", lab)]
            return lab, judged[0]
        return lab, Tool(lab.inventory, tmp_path / "state")

    yield make
    end_started()
    for tool in judged:
        tool.judge_at_end()


LINK_BYTES_A_SECOND = 20_000_000 / 8
LINK_ROUND_TRIP = 0.040


@pytest.fixture
def at_work(fleet: Fleet, tmp_path: Path) -> Iterator[Callable[..., tuple[Lab, Tool, Work]]]:
    """`at_work(etcd)`: three members that serve clients, and the program on a workstation behind 20 Mbit/s and 40 ms."""
    with ExitStack() as running:

        def make(
            etcd: str = "3.4.23", *, once_restored: bool = True, runtime: str = "docker"
        ) -> tuple[Lab, Tool, Work]:
            lab, tool = fleet(3, etcd, runtime=runtime)
            work = Work(lab)
            work.acknowledged |= lab.client().fill("/work/old/", 200)
            if once_restored:
                saved(tool, "past")
                restored(tool, lab, "past", "--replace-living")
            running.enter_context(work)
            work.wait_for_writes()
            lab.client().compact()
            link = {"delay": LINK_ROUND_TRIP / 2, "lines": (Line(LINK_BYTES_A_SECOND), Line(LINK_BYTES_A_SECOND))}
            relays = {host.name: running.enter_context(proxied((host.address, 22), **link))[0] for host in lab.hosts}
            return lab, replace(tool, inventory=inventory(lab, tmp_path, {}, relays)), work

        yield make


@pytest.fixture(scope="module")
def programs(tmp_path_factory):
    """The directory with helm and kubectl."""
    prefix = tmp_path_factory.mktemp("clients") / "prefix"
    conda.install_conda_packages(["kubernetes-helm=3", "kubernetes-client=1.34"], prefix)
    return prefix / "bin"
