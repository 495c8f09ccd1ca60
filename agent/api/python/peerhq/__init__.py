"""Service discovery, round robin and distributed locks through the peer agent of this host."""

from ._agent import Agent, Instance, Member, Peer
from ._errors import LockLost, LockTimeout, NoPeer, PeerError, Unavailable
from ._lock import Lock

__all__ = [
    "Agent",
    "Instance",
    "Lock",
    "LockLost",
    "LockTimeout",
    "Member",
    "NoPeer",
    "Peer",
    "PeerError",
    "Unavailable",
]
