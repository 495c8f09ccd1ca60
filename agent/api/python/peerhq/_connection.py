"""One connection to the agent.

It speaks HTTP/1.0 with keep-alive, so an answer is never chunked. http.client has no deadline for a
whole answer, which a lock needs, and its parser takes longer than the agent's work.
"""

import contextlib
import functools
import json
import socket
import ssl
import sys
import time
import weakref
from collections.abc import Callable
from typing import Any, NamedTuple

from ._address import Endpoint, join_host_port
from ._errors import Unavailable, error_of
from ._process import generation, own

MAX_ANSWER = 64 << 20  # bytes, as in the Go client
MAX_HEAD = 64 << 10
MAX_IDLE = 5.0  # seconds; the agent closes an idle connection much later

now: Callable[[], float] = time.monotonic
if sys.platform == "linux":
    now = functools.partial(time.clock_gettime, time.CLOCK_BOOTTIME)  # it also counts a suspension


class Answer(NamedTuple):
    status: int
    head: str
    body: bytes
    endpoint: Endpoint

    def header(self, name: str) -> str:
        return _header(self.head, name)

    def result(self) -> dict[str, Any]:
        """Returns the JSON of a success, and raises the error of any other answer."""
        try:
            value = {} if self.status == 204 else json.loads(self.body.decode())
        except ValueError:
            value = None
        if not isinstance(value, dict):
            detail = f"the answer of {self.endpoint}, with status {self.status}, is cut off or no JSON"
            raise Unavailable(detail, "bad-answer", "check that a peer agent listens there, and whether it needs TLS")
        if self.status >= 300:
            raise error_of(value)
        return value


class Connection:
    """Carries one request at a time. Its methods raise OSError, or ValueError for a malformed answer."""

    def __init__(self, endpoint: Endpoint, tls: ssl.SSLContext | None, timeout: float) -> None:
        self.endpoint = endpoint
        self.reusable = False
        self._used_at = now()
        self._received = bytearray()
        self._socket = _dial(endpoint, tls, timeout)
        self.close = weakref.finalize(self, self._socket.close)
        self.close.atexit = False  # another exit handler may still release a lock
        self._generation = generation()
        own(self)

    def _disown(self) -> None:
        self.close()

    def is_alive(self) -> bool:
        """Reports whether an idle connection can take a request."""
        if self._generation != generation():
            return False
        try:
            self._socket.settimeout(0)
            self._socket.recv(1)
        except (BlockingIOError, ssl.SSLWantReadError):
            return now() - self._used_at < MAX_IDLE
        except OSError:
            pass
        return False

    def send(self, method: str, path: str, body: bytes, token: str | None, deadline: float) -> None:
        to = self.endpoint
        head = (
            f"{method} {to.prefix}{path} HTTP/1.0\r\nConnection: keep-alive\r\n"
            f"Host: {'localhost' if to.path else join_host_port(to.host, to.port)}\r\n"
            f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n"
        )
        if token:
            head += f"Authorization: Bearer {token}\r\n"
        self.reusable = False
        self._received.clear()
        self._set_deadline(deadline)
        self._socket.sendall(f"{head}\r\n".encode() + body)

    def receive(self, deadline: float) -> Answer:
        while (end := self._received.find(b"\r\n\r\n")) < 0:
            if not self._read(deadline, MAX_HEAD):
                raise ConnectionError("it closed the connection")
        start = end + len("\r\n\r\n")
        head = self._received[:start].decode("latin-1")
        status = int(head[len("HTTP/1.0 ") :][:3])
        length = 0 if status == 204 else int(_header(head, "content-length") or sys.maxsize)
        while len(self._received) - start < length and self._read(deadline, MAX_ANSWER):
            pass
        body = bytes(self._received[start:])
        self.reusable = len(body) == length and _header(head, "connection") == "keep-alive"
        self._used_at = now()
        return Answer(status, head, body, self.endpoint)

    def cancel(self, deadline: float) -> Answer | None:
        """Tells the agent to give up the request, and returns the answer that may have been under way."""
        with contextlib.suppress(OSError, ValueError):
            socket.socket.shutdown(self._socket, socket.SHUT_WR)  # an SSLSocket's own would stop decrypting
            return self.receive(deadline)
        return None

    def _read(self, deadline: float, limit: int) -> bool:
        if len(self._received) > limit:
            raise ValueError(f"its answer has more than {limit} bytes")
        self._set_deadline(deadline)
        data = self._socket.recv(65536)
        self._received += data
        return bool(data)

    def _set_deadline(self, deadline: float) -> None:
        left = deadline - now()
        if left <= 0:
            raise TimeoutError("timed out")
        self._socket.settimeout(left if left < 2**31 / 1000 else None)  # the most that poll(2) takes


def _header(head: str, name: str) -> str:
    """Returns the value of the header whose lowercase name is given, or "". A client needs few of them."""
    label = f"\r\n{name}:"
    start = head.lower().find(label)
    if start < 0:
        return ""
    start += len(label)
    return head[start : head.index("\r\n", start)].strip()


def _dial(endpoint: Endpoint, tls: ssl.SSLContext | None, timeout: float) -> socket.socket:
    if not endpoint.path:
        plain = socket.create_connection((endpoint.host, endpoint.port), timeout)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return tls.wrap_socket(plain, server_hostname=endpoint.host) if tls else plain
    unix = socket.socket(socket.AF_UNIX)
    try:
        unix.settimeout(timeout)
        unix.connect(endpoint.path)
    except BaseException:
        unix.close()
        raise
    return unix
