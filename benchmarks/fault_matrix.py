"""The released command for `python -m tests.harness.fault_matrix`."""

import runpy

if __name__ == "__main__":
    runpy.run_module("tests.harness.fault_matrix", run_name="__main__", alter_sys=True)
