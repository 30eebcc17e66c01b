"""Generated containers: the commands made of what a real dockerd once said of them are those of which it made equal ones."""

from tests.docker.recorded import kept, lines
from tests.golden.builders import same


def test_commands_match_those_recorded_against_a_real_dockerd() -> None:
    info, cases = kept()
    assert len(cases) > 150
    for number, case in enumerate(cases):
        for name, now in lines(case, info).items():
            then, told = ("\n".join([each] if isinstance(each, str) else each) for each in (case[name], now))
            same(then, told, f"{name} of container {number}")
