"""The bench on which a learner has been added."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.apply.builders import URL, Bench, Onlooker
from tests.fakes.cluster import Cluster, Engine, Listed


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[Bench]:
    members = [Listed(1, "n1", URL[1]), Listed(7, "", URL[2], learner=True)]
    made = Bench(tmp_path, Cluster(members, {"etcd1": Engine(), "etcd2": Engine()}, {"etcd1": 1}))
    made.driver.events = Onlooker()
    yield made
    made.journal.close()
