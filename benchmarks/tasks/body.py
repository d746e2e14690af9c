"""What a contender's client and worker share. It imports little, because the worker's memory is measured."""

import os
import time

URL = os.environ["BENCH_URL"]
MARKS = os.environ["BENCH_MARKS"]


def body(number: int) -> int:
    """Append the instant at which the task begins to a file."""
    with open(MARKS, "ab", buffering=0) as marks:
        marks.write(b"%19d\n" % time.monotonic_ns())
    return number
