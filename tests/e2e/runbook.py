"""The blocks of the runbook's page, for the tests that type them."""

import re
from pathlib import Path

from fleetrecover.flows.recovery.single_step import TASKS

PAGE = Path(__file__).parents[2] / "docs" / "runbook.md"


def blocks(page=PAGE):
    """Return the block for hosts that are all up, and the one for hosts that are off."""
    found = re.findall(r"```sh\n(.*?)```", page.read_text(encoding="utf-8"), re.DOTALL)
    return [block for block in found if "fab fence" in block]


BLOCK, DEAD_BLOCK = blocks()


def block_for(dead):
    """Return the block that fits these dead hosts, with their names in it."""
    return DEAD_BLOCK.replace("etcd2,etcd3", ",".join(dead)) if dead else BLOCK


def confirmed(block, cluster):
    """Return a block with `--yes` after each task and after `recover`, for a shell without a terminal."""
    return re.sub(rf"(?<= )({'|'.join(TASKS)}|recover)(?=\s)", rf"\1 --yes {cluster}", block)
