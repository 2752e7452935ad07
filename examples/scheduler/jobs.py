"""The job functions. Each computes a process's output from its arguments and input.

An executor calls the function that the process specifies. An exception fails the process.
"""

import asyncio
import hashlib
from collections.abc import Awaitable, Callable
from typing import Any

from velocity.colonyos import Process

Job = Callable[[Process], list[Any]]
AsyncJob = Callable[[Process], Awaitable[list[Any]]]


def count_primes(process: Process) -> list[Any]:
    """Count the primes below the first argument."""
    below = process.spec.args[0]
    sieve = bytearray([1]) * below
    for number in range(2, int(below**0.5) + 1):
        if sieve[number]:
            sieve[number * number :: number] = bytes(len(range(number * number, below, number)))
    return [sum(sieve[2:])]


def digest(process: Process) -> list[Any]:
    """Return the SHA-256 digest of the first argument."""
    return [hashlib.sha256(process.spec.args[0].encode()).hexdigest()]


def split(process: Process) -> list[Any]:
    """Split a text into words. This is the first step of the workflow."""
    return process.spec.args[0].split()


def count_words(process: Process) -> list[Any]:
    """Count the input words that start with one of the letters in the first argument."""
    letters = tuple(process.spec.args[0])
    return [sum(word.lower().startswith(letters) for word in process.input)]


def add_up(process: Process) -> list[Any]:
    """Sum the outputs of the parent processes. This is the last step of the workflow."""
    return [sum(process.input)]


def count_arguments(process: Process) -> list[Any]:
    """Count the arguments that a generator packed."""
    return [len(process.spec.args)]


async def fetch(process: Process) -> list[Any]:
    """Simulate a network request, which spends its time waiting."""
    await asyncio.sleep(process.spec.kwargs["seconds"])
    return [f"response to {process.spec.args[0]}"]


async def hang(process: Process) -> list[Any]:
    """Wait forever, to demonstrate deadlines."""
    await asyncio.Event().wait()
    return []


THREAD_JOBS: dict[str, Job] = {
    job.__name__: job for job in (count_primes, digest, split, count_words, add_up, count_arguments)
}
ASYNC_JOBS: dict[str, AsyncJob] = {job.__name__: job for job in (fetch, hang)}
