"""The released command for `python -m tests.harness.histories`."""

import runpy

if __name__ == "__main__":
    runpy.run_module("tests.harness.histories", run_name="__main__", alter_sys=True)
