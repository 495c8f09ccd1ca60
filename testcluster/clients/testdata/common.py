"""What the two drivers for Python share."""

import asyncio
import contextlib
import sys

import peerhq


def announce_options(mode):
    return {"required": False} if mode == "optional" else {}


def lock_options(ttl, wait, slots):
    return {
        "wait": None if wait == "-1" else int(wait) / 1000,
        "ttl": int(ttl) / 1000,
        "slots": int(slots) if int(slots) > 0 else None,
        "shared": int(slots) < 0,
    }


@contextlib.contextmanager
def reporting():
    try:
        yield
    except peerhq.PeerError as error:
        print(error, file=sys.stderr)
        print("error", type(error).__name__, error.type if error.fix else "without a fix")
    except ValueError as error:
        print("invalid:", error)
    except (KeyboardInterrupt, asyncio.CancelledError):
        print("aborted")
