"""Runs a function in a separate process, so that its memory use can be measured and is freed."""

from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context


def isolated[T](function: Callable[..., T], *arguments: object) -> T:
    """Call a module-level function. Its arguments and result must be picklable."""
    # A forked process would inherit this process's memory.
    with ProcessPoolExecutor(1, mp_context=get_context("spawn")) as pool:
        return pool.submit(function, *arguments).result()
