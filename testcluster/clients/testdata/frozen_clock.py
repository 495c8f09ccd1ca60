"""Moves freezegun's clock under a lock, with the clock that the client uses outside Linux."""

import asyncio  # noqa: F401 (loaded while sys.platform is still true)
import sys

from freezegun import freeze_time

sys.platform = "darwin"
from peerhq import Agent  # noqa: E402

with freeze_time() as clock, Agent().lock("demo") as lock:
    clock.tick(60)
    print("held", lock.held)
