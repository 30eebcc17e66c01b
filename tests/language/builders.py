"""Find English that is left on a translated screen."""

import re

from tests.terminal import COMMAND

ENGLISH = re.compile(r"(?<![\w/`.=-])[A-Za-z][a-z']+ [a-z][a-z']+ [a-z][a-z']+(?![\w/`=-]|\.\w)")
"""Three words in a row. The Chinese texts keep single terms, such as `leader`, and pairs, such as `etcd learner`."""


def english_in(text: str) -> list[str]:
    return [line for line in COMMAND.sub("", text).splitlines() if ENGLISH.search(line)]
