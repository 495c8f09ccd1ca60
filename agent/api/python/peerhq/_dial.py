"""Finds the agent, and connects to it."""

import contextlib
import errno
import os
import socket
import ssl

from ._address import SYSTEM_DIRS, Endpoint, default_sockets, parse_address
from ._clock import now
from ._connection import Connection
from ._errors import Unavailable
from ._http import Request
from ._runtime import Runtime

BACKLOG_PAUSE = 0.01  # seconds
NO_LISTENER = (ConnectionRefusedError, FileNotFoundError)
DENIED_FIX = "check the permissions of the socket and its directory, and any SELinux policy (see `peer help install`)"


class Dialer:
    def __init__(self, runtime: Runtime, address: str | None, tls: ssl.SSLContext | None) -> None:
        address = (address or os.environ.get("PEER_HTTP_ADDR") or "").strip()
        self._runtime = runtime
        self._named = None if address in ("", "none") else parse_address(address)
        self._found: Endpoint | None = None  # the socket at which the agent was last found
        self._tls = tls
        self._tls_files = [os.environ.get(f"PEER_HTTP_{kind}_FILE") for kind in ("CA", "CERT", "KEY")]
        self._loaded_tls: ssl.SSLContext | None = None
        if self._named and self._named.tls:
            self._tls_context()  # reports a bad file now
        elif tls:
            raise ValueError("tls needs an address that begins with https://")

    def __getstate__(self) -> dict[str, object]:
        return {**self.__dict__, "_loaded_tls": None}

    async def connect(self, via: Endpoint | None, deadline: float) -> Connection:
        """Connects to via, or else to wherever the agent is."""
        endpoint = via or self._named
        try:
            if endpoint:
                return await self._dial(endpoint, deadline)
            return await self._find(deadline)
        except (OSError, ValueError) as error:
            where = endpoint or self._found or Endpoint()
            if where.path and isinstance(error, PermissionError):
                raise _denied(where) from error
            raise _unreachable(where, error) from error

    def socket_paths(self) -> list[str]:
        """Returns the unix sockets at which the agent may be listening."""
        known = self._named or self._found
        endpoints = [known] if known else default_sockets()
        return [endpoint.path for endpoint in endpoints if endpoint.path]

    async def _find(self, deadline: float) -> Connection:
        if self._found:
            with contextlib.suppress(OSError):
                return await self._dial(self._found, deadline)
        connection = await self._search(deadline)
        if connection.endpoint.path:
            self._found = connection.endpoint
        return connection

    async def _search(self, deadline: float) -> Connection:
        """Tries the default sockets, then the socket that the default port names, and then that port."""
        denied: Endpoint | None = None
        stopped: tuple[Endpoint, OSError] | None = None
        for endpoint in default_sockets():
            try:
                return await self._dial(endpoint, deadline)
            except OSError as error:
                if isinstance(error, PermissionError):
                    denied = denied or endpoint
                if _is_stopped(endpoint, error):
                    stopped = stopped or (endpoint, error)
        if self._found:  # any program may have the port, and would receive this client's leases
            return await self._dial(self._found, deadline)
        if stopped:
            raise _unreachable(*stopped) from stopped[1]
        try:
            probe = await self._dial(Endpoint(), deadline)
        except OSError as error:
            if denied:
                raise _denied(denied) from error
            raise
        with contextlib.closing(probe):
            await probe.send(Request("GET", "/livez").encode(probe.endpoint, None), deadline)
            path = (await probe.receive(deadline)).header("x-peer-socket")
        with contextlib.suppress(OSError):
            return await self._dial(Endpoint(path=path), deadline)
        return await self._dial(Endpoint(), deadline)

    async def _dial(self, endpoint: Endpoint, deadline: float) -> Connection:
        if endpoint.path:
            sock = socket.socket(socket.AF_UNIX)
        else:
            sock = await self._runtime.connect_tcp(endpoint.host, endpoint.port, deadline)
        try:
            if endpoint.path:
                await self._connect_unix(sock, endpoint.path, deadline)
            else:
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if endpoint.tls:
                context = self._tls_context()
                sock = secure = context.wrap_socket(sock, server_hostname=endpoint.host, do_handshake_on_connect=False)
                await self._runtime.write(secure, secure.do_handshake, deadline)
        except BaseException:
            sock.close()
            raise
        return Connection(self._runtime, endpoint, sock)

    async def _connect_unix(self, sock: socket.socket, path: str, deadline: float) -> None:
        sock.setblocking(False)
        while True:
            try:
                sock.connect(path)
                return
            except BlockingIOError:  # the listen backlog is full, and poll(2) cannot wait for that
                if now() >= deadline:
                    raise
            await self._runtime.sleep(BACKLOG_PAUSE)

    def _tls_context(self) -> ssl.SSLContext:
        if self._tls:
            return self._tls
        if not isinstance(self._loaded_tls, ssl.SSLContext):  # also true once gevent has replaced that class
            ca, certificate, key = self._tls_files
            context = ssl.create_default_context(cafile=ca)
            if certificate:
                context.load_cert_chain(certificate, key)
            self._loaded_tls = context
        return self._loaded_tls


def is_no_listener(error: Unavailable) -> bool:
    """Reports whether nothing listens at the agent's address."""
    return error.fix != DENIED_FIX and isinstance(error.__cause__, NO_LISTENER)


def _is_stopped(endpoint: Endpoint, error: OSError) -> bool:
    """Reports whether the system's agent has served at endpoint before. Any user may now have its port."""
    is_system_socket = os.path.dirname(endpoint.path) in SYSTEM_DIRS
    return is_system_socket and isinstance(error, NO_LISTENER) and os.path.exists(f"{endpoint.path}.alive")


def _unreachable(endpoint: Endpoint, error: Exception) -> Unavailable:
    return Unavailable(f"cannot connect to the agent at {endpoint}: {error}", "unreachable", _fix(error))


def _denied(endpoint: Endpoint) -> Unavailable:
    return Unavailable(f"cannot connect to the agent at {endpoint}: permission denied", "unreachable", DENIED_FIX)


def _fix(error: Exception) -> str:
    if isinstance(error, ssl.SSLError):
        return "check that the agent has TLS, and set PEER_HTTP_CA_FILE to its CA certificate"
    if isinstance(error, OSError) and error.errno == errno.EMFILE:
        return "each waiting call needs a file descriptor: raise `ulimit -n`, or LimitNOFILE in the unit"
    return "start `peer agent`, or set PEER_HTTP_ADDR to its address"
