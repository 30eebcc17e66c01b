"""Begin work now, and take its result later."""

import threading
from collections.abc import Callable
from concurrent.futures import Future


def start_in_background[T](work: Callable[[], T]) -> Callable[[], T]:
    """Start `work`, and return a function that waits for its result or raises its error.

    Unlike an executor's, the thread does not keep an interrupted command from exiting.
    """
    outcome: Future[T] = Future()

    def run() -> None:
        try:
            outcome.set_result(work())
        except BaseException as error:
            outcome.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return outcome.result
