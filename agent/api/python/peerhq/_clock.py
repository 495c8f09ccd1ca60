"""The clock of all deadlines, in seconds."""

import functools
import sys
import time
from collections.abc import Callable

now: Callable[[], float] = functools.partial(time.monotonic)  # freezegun would replace the bare function
if sys.platform == "linux":
    now = functools.partial(time.clock_gettime, time.CLOCK_BOOTTIME)  # it also counts a suspension

STARTED = now()
"""When the program imported this package, which stands for its start."""
