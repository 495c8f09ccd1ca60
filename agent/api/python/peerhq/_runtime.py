"""The two ways to wait: by blocking the thread, or in asyncio's event loop.

The rules and the transport are written once, as coroutines that wait only through a Runtime.
AsyncAgent awaits them. Under BlockingRuntime they never suspend, so Agent calls them through `run`
like plain functions, without an event loop.
"""

import asyncio
import codecs
import os
import socket
import ssl
import time
from collections.abc import Callable, Coroutine
from typing import Any, Protocol, TypeVar

from ._clock import now

T = TypeVar("T")

MAX_WAIT = 2**31 // 1000  # seconds; the most that poll(2) takes

# The first TCP connection would import this codec. If another thread forked during that import, the
# child would wait forever for the module's lock.
codecs.lookup("idna")


class Runtime(Protocol):
    """Its socket methods raise TimeoutError at the deadline."""

    async def sleep(self, seconds: float) -> None: ...

    async def connect_tcp(self, host: str, port: int, deadline: float) -> socket.socket: ...

    async def read(self, sock: socket.socket, operation: Callable[[], T], deadline: float) -> T:
        """Runs an operation that needs data from the agent."""

    async def write(self, sock: socket.socket, operation: Callable[[], T], deadline: float) -> T:
        """Runs an operation that begins by sending."""

    async def shield(self, cleanup: Coroutine[Any, Any, None]) -> None:
        """Runs cleanup to its end, even if the calling task is cancelled meanwhile."""


def run(call: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine that waits only through a BlockingRuntime."""
    try:
        call.send(None)
    except StopIteration as done:
        result: T = done.value
        return result
    raise AssertionError("a blocking call was suspended")


class BlockingRuntime:
    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    async def connect_tcp(self, host: str, port: int, deadline: float) -> socket.socket:
        return socket.create_connection((host, port), _time_left(deadline))

    async def read(self, sock: socket.socket, operation: Callable[[], T], deadline: float) -> T:
        # The socket always gets a timeout. Without one, OpenSSL blocks by itself, and a signal that
        # arrives while it processes a session ticket is not handled until the agent responds.
        while True:
            limit = now() + MAX_WAIT
            sock.settimeout(min(_time_left(deadline), MAX_WAIT))
            try:
                return operation()
            except TimeoutError:
                if now() < limit:  # the cause is the deadline, or a signal handler
                    raise

    write = read

    async def shield(self, cleanup: Coroutine[Any, Any, None]) -> None:
        await cleanup


class AsyncioRuntime:
    """Uses plain non-blocking sockets, because asyncio's streams are tied to their event loop.

    An idle connection can therefore serve any loop, and a forked child can close its copy without
    touching the epoll instance that it shares with its parent.
    """

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def connect_tcp(self, host: str, port: int, deadline: float) -> socket.socket:
        try:
            addresses = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
        except socket.gaierror:
            addresses = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
        failure = OSError(f"{host} has no address")
        for family, _, _, _, address in addresses:
            try:
                return await _connect(socket.socket(family), address, deadline)
            except OSError as error:
                failure = error
        raise failure

    async def read(self, sock: socket.socket, operation: Callable[[], T], deadline: float) -> T:
        await _until_ready(sock, deadline, writing=False)  # so that every call lets other tasks run
        return await _complete(sock, operation, deadline, writing=False)

    async def write(self, sock: socket.socket, operation: Callable[[], T], deadline: float) -> T:
        return await _complete(sock, operation, deadline, writing=True)

    async def shield(self, cleanup: Coroutine[Any, Any, None]) -> None:
        await asyncio.shield(start_task(cleanup))


_tasks: set[asyncio.Task[None]] = set()  # an event loop keeps only weak references


def start_task(work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
    task = asyncio.create_task(work)
    _tasks.add(task)
    task.add_done_callback(_tasks.discard)
    return task


async def _connect(sock: socket.socket, address: Any, deadline: float) -> socket.socket:
    try:
        sock.setblocking(False)
        try:
            sock.connect(address)
        except BlockingIOError:
            await _until_ready(sock, deadline, writing=True)
        code = sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        if code:
            raise OSError(code, os.strerror(code))
        sock.getpeername()  # fails if the deadline came first
    except BaseException:
        sock.close()
        raise
    return sock


async def _complete(sock: socket.socket, operation: Callable[[], T], deadline: float, writing: bool) -> T:
    """Tries once more after the deadline, so that a blocked event loop does not discard a response."""
    while True:
        try:
            return operation()
        except (ssl.SSLWantReadError, ssl.SSLWantWriteError) as wanted:
            writing = isinstance(wanted, ssl.SSLWantWriteError)
        except BlockingIOError:
            pass
        await _until_ready(sock, deadline, writing)


async def _until_ready(sock: socket.socket, deadline: float, writing: bool) -> None:
    """Returns when sock is ready, or at the deadline."""
    left = _time_left(deadline)
    loop = asyncio.get_running_loop()
    ready: asyncio.Future[None] = loop.create_future()

    def wake() -> None:
        if not ready.done():
            ready.set_result(None)

    fd = sock.fileno()
    add = loop.add_writer if writing else loop.add_reader
    remove = loop.remove_writer if writing else loop.remove_reader
    add(fd, wake)
    timer = loop.call_later(min(left, MAX_WAIT), wake)
    try:
        await ready
    finally:
        timer.cancel()
        remove(fd)


def _time_left(deadline: float) -> float:
    left = deadline - now()
    if left <= 0:
        raise TimeoutError("timed out")
    return left
