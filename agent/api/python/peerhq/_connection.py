"""One connection to the agent."""

import contextlib
import functools
import math
import os
import socket
import ssl
import weakref

from ._address import Endpoint
from ._clock import now
from ._http import Parser, Response
from ._process import generation, own
from ._runtime import Runtime

MAX_IDLE = 5.0  # seconds; the agent closes an idle connection much later


class Connection:
    """Carries one request at a time. Its methods raise OSError, or ValueError for a malformed response."""

    def __init__(self, runtime: Runtime, endpoint: Endpoint, sock: socket.socket) -> None:
        self.endpoint = endpoint
        self.close = weakref.finalize(self, sock.close)
        self.close.atexit = False  # another exit handler may still release a lock
        self._runtime = runtime
        self._socket = sock
        self._plain_shutdown = socket.socket.shutdown  # an SSLSocket's own would stop decrypting
        self._parser = Parser(endpoint)
        self._used_at = now()
        self._pid = os.getpid()
        self._generation = generation()
        own(self)

    def is_stale(self) -> bool:
        """Reports whether this idle connection is too old to be used, or is inherited."""
        return self._generation != generation() or now() - self._used_at > MAX_IDLE

    def is_open(self) -> bool:
        """Reports whether the agent has left this idle connection open."""
        try:
            self._socket.settimeout(0)
            self._socket.recv(1)
        except (BlockingIOError, ssl.SSLWantReadError):
            return True
        except OSError:
            pass
        return False

    async def send(self, request: bytes, deadline: float) -> None:
        self._parser = Parser(self.endpoint)
        while request:
            sent = await self._runtime.write(self._socket, functools.partial(self._socket.send, request), deadline)
            request = request[sent:]

    async def receive(self, deadline: float) -> Response:
        """Reads the response. After a timeout it may be called again."""
        response = None
        while not response:
            response = self._parser.feed(await self._runtime.read(self._socket, self._recv, deadline))
        self._used_at = now()
        return response

    async def wait_closed(self) -> None:
        """Discards the rest of a stream, until the connection ends."""
        with contextlib.suppress(OSError, ValueError):
            while await self._runtime.read(self._socket, self._recv, math.inf):
                pass

    def shutdown(self, how: int) -> None:
        """Unlike close, this also ends the copies in forked children, and wakes a reader."""
        if self._pid == os.getpid():
            with contextlib.suppress(OSError):
                self._plain_shutdown(self._socket, how)

    def _recv(self) -> bytes:
        if self._pid != os.getpid():
            raise ConnectionError("the connection belongs to the parent of this forked process")
        return self._socket.recv(65536)

    def _disown(self) -> None:
        self.close()
