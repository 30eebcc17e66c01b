"""The released command for `python -m tests.harness.reseed_histories`."""

import runpy

if __name__ == "__main__":
    runpy.run_module("tests.harness.reseed_histories", run_name="__main__", alter_sys=True)
