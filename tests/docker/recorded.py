"""Generated containers as a real dockerd inspects them, each with the command line from which it made an equal one.

    python -m tests.docker.recorded

writes `recorded.json.gz` anew, as root with a dockerd. What `test_roundtrip.py` asks of dockerd each time is asked of this record
by the tests that need none: whoever changes a reader or a writer sees at once which line is another one now.
"""

import gzip
import json
import sys
from pathlib import Path
from typing import Any

from hypothesis import HealthCheck, Phase, given, settings, strategies as st

from fleetrecover.docker.argv import build_docker_run_argv, format_docker_run, parse_docker_run_argv, seccomp_profile
from fleetrecover.docker.inspect import parse_inspect
from tests.docker.dockerd import PrivateDockerd
from tests.docker.generated import bodies
from tests.docker.roundtrip import create, ours

KEPT = Path(__file__).with_name("recorded.json.gz")
CONTAINERS = 200
PROFILE = "/profile.json"


def lines(case: dict[str, Any], info: dict[str, Any]) -> dict[str, Any]:
    """What is made of an inspect document: the words of `docker create`, and the line for a person, by both ways."""
    spec = parse_inspect(case["container"], case["image"], info)
    words = build_docker_run_argv(spec, verb="create", detach=None, seccomp_file=PROFILE)
    read = parse_docker_run_argv(words, files={PROFILE: seccomp_profile(spec) or ""})
    return {"words": list(words), "line": format_docker_run(spec), "again": format_docker_run(read)}


def record() -> dict[str, Any]:
    """As many containers as are kept. Raises AssertionError where dockerd does not make an equal one of our line."""
    cases: list[dict[str, Any]] = []
    with PrivateDockerd() as daemon:
        daemon.docker("create", "--name=other", "--ipc=shareable", "--volume=/from/other", "plain:1", "/bin/true")
        info = daemon.api("GET", "/info")
        known = {key: info[key] for key in ("Name", "LoggingDriver", "DefaultRuntime", "CgroupVersion") if key in info}

        @settings(
            max_examples=CONTAINERS * 3,
            deadline=None,
            derandomize=True,
            database=None,
            phases=[Phase.generate],
            suppress_health_check=list(HealthCheck),
        )
        @given(bodies(), st.sampled_from(daemon.clients))
        def make(body: dict[str, Any], client: str) -> None:
            identifier = create(daemon, body) if len(cases) < CONTAINERS else None
            if identifier is None:
                return
            found = daemon.inspect_container(identifier)
            assert ours(daemon, found, client=client, secret=False, info=info) == [], body
            case = {"container": found, "image": daemon.inspect_image(found["Image"])}
            cases.append({**case, **lines(case, known)})
            daemon.remove(identifier)

        make()
    return {"info": known, "cases": cases}


def kept() -> tuple[dict[str, Any], list[dict[str, Any]]]:
    """What dockerd said of itself, and the containers."""
    told = json.loads(gzip.decompress(KEPT.read_bytes()))
    return told["info"], told["cases"]


if __name__ == "__main__":
    KEPT.write_bytes(gzip.compress(json.dumps(record(), sort_keys=True).encode(), mtime=0))
    sys.exit(print(f"{KEPT.stat().st_size:,} bytes"))
