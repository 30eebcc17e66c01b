"""The program in a process of its own, forked from one that has loaded its libraries already.

To load them takes as much of the processor as a survey of three hosts; a suite on two cores runs the program hundreds of times.
What a person starts is started as a person does it in `Tool.start`, in test_drill.py, test_pages.py and tests/test_installed.py.

`command` makes a file that is called like the program, for what starts it by its name: `python -IS forked.py PYTHON WORDS`, which
begins a parent for its namespaces where none is there yet.
"""

import json
import os
import socket
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

ROOT = Path(__file__).parents[1]
# nothing that keeps a terminal or the environment in mind: that is loaded in each process
LOADED = (
    *("cli.root", "remote.connection", "remote.openssh", "inventory.loader", "inventory.from_node", "report.console"),
    *("flows.recovery.flow", "flows.restore.flow", "flows.undo.flow", "flows.check", "flows.offline"),
)


def _program(words: Sequence[str], environment: Mapping[str, str], directory: str, out: str, err: str) -> None:
    import atexit

    os.environ.clear()
    os.environ.update(environment)
    os.chdir(directory)
    for number, path in ((0, os.devnull), (1, out), (2, err)):
        opened = os.open(path, os.O_RDWR | os.O_APPEND)
        os.dup2(opened, number)
        os.close(opened)
    sys.argv = ["fleetrecover", *words]
    from fleetrecover.cli.entry import main

    try:
        main()
    finally:
        atexit._run_exitfuncs()  # a process of multiprocessing ends without them


def run(words: Sequence[str], environment: Mapping[str, str], directory: Path, timeout: float) -> tuple[int, str, str]:
    """Run `fleetrecover WORDS` to its end: exit code, stdout, stderr. Raises TimeoutExpired, as `subprocess.run` does."""
    import multiprocessing
    from tempfile import NamedTemporaryFile

    forks = multiprocessing.get_context("forkserver")
    forks.set_forkserver_preload(
        ["pytest", *(f"fleetrecover.{each}" for each in LOADED)]
    )  # each child runs __main__ again
    with NamedTemporaryFile() as out, NamedTemporaryFile() as err:
        process = forks.Process(target=_program, args=(words, dict(environment), str(directory), out.name, err.name))
        process.start()
        process.join(timeout)
        if process.exitcode is None:
            process.kill()
            process.join()
            raise subprocess.TimeoutExpired(["fleetrecover", *words], timeout, out.read(), err.read())
        return process.exitcode, out.read().decode(), err.read().decode()


def command(script: Path) -> Path:
    """Write a program that does as `fleetrecover` of this working tree does."""
    script.write_text(f'#!/bin/sh\nexec {sys.executable} -IS {__file__} {sys.executable} "$@"\n')
    script.chmod(0o755)
    return script


def _called(python: str, words: Sequence[str]) -> int:
    """Have the parent of these namespaces run the program; its exit code."""
    spaces = "".join(f"-{Path(f'/proc/self/ns/{each}').stat().st_ino}" for each in ("mnt", "net", "pid"))
    name = f"\0fleetrecover-tests-{ROOT}{spaces}"
    with socket.socket(socket.AF_UNIX) as asked:
        try:
            asked.connect(name)
        except ConnectionRefusedError:
            environment = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT)}
            begin = [python, __file__, "--parent", name[1:]]
            apart: dict[str, Any] = {"stderr": subprocess.DEVNULL, "start_new_session": True, "cwd": "/"}
            with subprocess.Popen(begin, env=environment, stdout=subprocess.PIPE, **apart) as parent:
                assert parent.stdout is not None
                parent.stdout.readline()  # it listens
                parent.returncode = 0  # and stays for the next ones
            asked.connect(name)
        told = {"words": words, "environment": dict(os.environ), "directory": str(Path.cwd()), "pid": os.getpid()}
        asked.sendall(json.dumps(told).encode() + b"\n")
        return int(asked.makefile().readline() or 137)  # it was killed


def _parent(name: str) -> None:
    """Run the program again and again, each time in a child."""
    import importlib
    import signal

    for each in LOADED:
        importlib.import_module(f"fleetrecover.{each}")
    with socket.socket(socket.AF_UNIX) as listening:
        listening.bind(f"\0{name}")
        listening.listen(64)
        listening.settimeout(60)
        os.write(1, b"ready\n")
        os.dup2(os.open(os.devnull, os.O_RDWR), 1)
        signal.signal(signal.SIGCHLD, signal.SIG_IGN)
        while True:
            try:
                asked, _ = listening.accept()
            except TimeoutError:
                return  # nobody calls any more
            asked.settimeout(None)
            if os.fork() == 0:
                listening.close()
                signal.signal(signal.SIGCHLD, signal.SIG_DFL)
                code = _child(**json.loads(asked.makefile().readline()))
                asked.sendall(b"%d\n" % code)
                os._exit(0)
            asked.close()


def _child(words: list[str], environment: dict[str, str], directory: str, pid: int) -> int:
    code: Any = 0
    try:
        _program(words, environment, directory, f"/proc/{pid}/fd/1", f"/proc/{pid}/fd/2")
    except SystemExit as end:
        code = end.code
    sys.stdout.flush()
    sys.stderr.flush()
    return code if isinstance(code, int) else int(code is not None)


if __name__ == "__main__":
    if sys.argv[1] == "--parent":
        _parent(sys.argv[2])
    else:
        sys.exit(_called(sys.argv[1], sys.argv[2:]))
