"""The released command for `python -m tests.harness.soak`."""

import runpy

if __name__ == "__main__":
    runpy.run_module("tests.harness.soak", run_name="__main__", alter_sys=True)
