"""Sending the requests for several objects at once."""

from collections.abc import Callable, Generator, Sequence
from concurrent.futures import ThreadPoolExecutor


def in_order[T, R](work: Callable[[T], R], inputs: Sequence[T], workers: int) -> Generator[R]:
    """Yield each input's result in order. After an error, or once the generator is closed, no more work starts."""
    if workers == 1 or len(inputs) == 1:
        yield from map(work, inputs)
        return
    pool = ThreadPoolExecutor(workers)
    try:
        yield from pool.map(work, inputs)
    finally:
        pool.shutdown(cancel_futures=True)
