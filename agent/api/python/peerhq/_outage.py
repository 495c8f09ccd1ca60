"""Tells a restart of the agent, which calls wait for, from an outage, in which they fail at once."""

import math
from collections.abc import Iterable
from typing import NamedTuple

from ._restart import AGENT_WINDOW, BOOT_WINDOW, NO_PEER_WINDOW

RETRY_PAUSE = 0.1  # seconds

AGENT_DOWN = ("unreachable", "cut", "stopping")
"""The types of the errors that a restart causes. Only after "cut" may the request have had an effect."""

NO_PEER = ("no-peers", "no-match", "no-owner")


class Evidence(NamedTuple):
    """What the files of one agent show. The age of a missing file is infinite."""

    since_alive: float
    socket_age: float  # since the agent started, or began to leave


class Outage:
    """What all calls of one Agent have seen. It takes the time as an argument, and does no I/O."""

    def __init__(self) -> None:
        self._reached = False
        self._waited_for_boot = False
        self._down_since = math.inf
        self._unjoined_since = math.inf  # such an agent grants locks, but cannot select instances
        self._failed_at = -math.inf
        self._gap_ended_at = -math.inf  # the end of the last long gap between failures

    def record_failure(self, kind: str, at: float) -> None:
        if kind in AGENT_DOWN:
            self._down_since = min(self._down_since, at)
        elif kind == "not-joined":
            self._down_since = math.inf
            self._unjoined_since = min(self._unjoined_since, at)
        else:
            return
        if at - self._failed_at >= AGENT_WINDOW:
            self._gap_ended_at = at
        self._failed_at = at

    def record_disconnect(self, at: float) -> None:
        """Records that the agent has closed an idle connection, as after a restart between two calls."""
        self._failed_at = at

    def record_response(self) -> None:
        self._reached = True
        self._down_since = math.inf

    def record_joined(self) -> None:
        self._unjoined_since = math.inf

    def may_be_boot(self, program_age: float, uptime: float, evidence: Iterable[Evidence]) -> bool:
        """Reports whether the agent may not have started yet. One that has run since the boot has stopped."""
        ran_since_boot = any(agent.since_alive < uptime for agent in evidence)
        return not self._reached and not ran_since_boot and program_age < BOOT_WINDOW

    def record_boot_wait(self) -> bool:
        """Reports whether this is the first wait for such an agent."""
        first = not self._waited_for_boot
        self._waited_for_boot = True
        return first

    def may_be_restart(self, kind: str, at: float, evidence: Iterable[Evidence] = (), has_wait: bool = False) -> bool:
        """Reports whether an error of this type is likely to end within moments.

        `has_wait` means that the caller has explicitly asked to wait, and so needs no evidence of an agent.
        """
        socket_ages = [agent.socket_age for agent in evidence if agent.since_alive < AGENT_WINDOW]
        if kind in AGENT_DOWN:
            if socket_ages:  # an agent ran moments ago, so failures before a gap belong to an earlier outage
                return at < max(self._down_since, self._gap_ended_at) + AGENT_WINDOW
            expects_agent = self._reached or has_wait
            return expects_agent and at < self._down_since + AGENT_WINDOW
        if kind == "not-joined":
            saw_restart = self._reached and at < self._unjoined_since + AGENT_WINDOW
            # A leaving agent may have removed its socket since it responded.
            return saw_restart or any(age < AGENT_WINDOW or age == math.inf for age in socket_ages)
        return kind in NO_PEER and min([at - self._failed_at, *socket_ages]) < NO_PEER_WINDOW
