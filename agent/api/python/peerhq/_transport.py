"""Finds the agent, and sends requests over a pool of connections."""

import contextlib
import json
import os
import ssl
from collections import deque
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.parse import quote

from ._address import Endpoint, default_sockets, parse_address
from ._connection import Answer, Connection, now
from ._errors import Unavailable

MAX_IDLE_CONNECTIONS = 16
CANCEL_TIMEOUT = 1.0  # seconds


def segment(name: str) -> str:
    """Escapes a name as one segment of a path."""
    if not isinstance(name, str):
        raise TypeError(f"the name must be a str, not {type(name).__name__}")
    if not name:
        raise ValueError("the name is empty")
    return quote(name, safe="").replace(".", "%2E")


class Transport:
    """Safe for threads without a mutex, which a fork could leave locked."""

    def __init__(self, address: str | None, token: str | None, tls: ssl.SSLContext | None, timeout: float) -> None:
        address = (address or os.environ.get("PEER_HTTP_ADDR") or "").strip()
        self.timeout = timeout
        self._endpoint = None if address in ("", "none") else parse_address(address)
        self._token = token
        self._token_file = os.environ.get("PEER_HTTP_TOKEN_FILE")
        self._idle: deque[Connection] = deque(maxlen=MAX_IDLE_CONNECTIONS)
        self._tls = None
        if self._endpoint and self._endpoint.tls:
            self._tls = tls or _tls_from_environment()
        elif tls:
            raise ValueError("tls needs an address that begins with https://")

    def __getstate__(self) -> dict[str, Any]:
        """Leaves out the connections, which multiprocessing would pass to the other process."""
        return {**self.__dict__, "_idle": deque(maxlen=MAX_IDLE_CONNECTIONS)}

    def request(
        self,
        method: str,
        path: str,
        body: dict[str, Any] | None = None,
        *,
        deadline: float | None = None,
        via: Endpoint | None = None,
        undo: Callable[[Answer], None] | None = None,
    ) -> Answer:
        """Sends a request. If the caller is interrupted, `undo` gets a success that it would have missed."""
        deadline = deadline or now() + self.timeout
        data = b"" if body is None else json.dumps(body).encode()
        token = self._current_token()
        connection = self._reuse(via) or self._connect(via or self._endpoint, deadline)
        try:
            try:
                connection.send(method, path, data, token, deadline)
            except BrokenPipeError:  # a full agent closes a silent connection, and has then read nothing
                connection.close()
                connection = self._connect(connection.endpoint, deadline)
                connection.send(method, path, data, token, deadline)
            answer = connection.receive(deadline)
        except BaseException as error:
            late = connection.cancel(now() + CANCEL_TIMEOUT) if undo else None
            connection.close()
            if undo and late and late.status == 200:
                undo(late)
            if not isinstance(error, OSError | ValueError):
                raise
            kind = "cut" if isinstance(error, ConnectionError) else "bad-answer"
            kind = "timeout" if isinstance(error, TimeoutError) else kind
            raise Unavailable(f"the agent at {connection.endpoint}: {error}", kind, "see `peer status`") from error
        if connection.reusable:
            self._idle.append(connection)
        else:
            connection.close()
        return answer

    def _current_token(self) -> str | None:
        token = self._token
        if not token and self._token_file:
            token = Path(self._token_file).read_text("utf-8-sig")  # each time, because it may be replaced
        if token and not token.strip().isprintable():
            raise ValueError("the agent's token must be one line")
        return token and token.strip()

    def _reuse(self, via: Endpoint | None) -> Connection | None:
        while True:
            try:
                connection = self._idle.pop()
            except IndexError:
                return None
            if via in (None, connection.endpoint) and connection.is_alive():
                return connection
            connection.close()

    def _connect(self, endpoint: Endpoint | None, deadline: float) -> Connection:
        timeout = max(min(self.timeout, deadline - now()), 0.001)
        try:
            return Connection(endpoint, self._tls, timeout) if endpoint else _find_agent(timeout)
        except (OSError, ValueError) as error:
            fix = "start `peer agent`, or name its address in PEER_HTTP_ADDR"
            if isinstance(error, ssl.SSLError):
                fix = "check that the agent has TLS, and name its CA in PEER_HTTP_CA_FILE"
            raise Unavailable(f"no agent answers at {endpoint or Endpoint()}: {error}", "unreachable", fix) from error


def _find_agent(timeout: float) -> Connection:
    """Tries the default sockets, then the socket that the default port names, and then that port."""
    for endpoint in default_sockets():
        with contextlib.suppress(OSError):
            return Connection(endpoint, None, timeout)
    with contextlib.closing(Connection(Endpoint(), None, timeout)) as probe:
        probe.send("GET", "/livez", b"", None, now() + timeout)
        path = probe.receive(now() + timeout).header("x-peer-socket")
    with contextlib.suppress(OSError):
        return Connection(Endpoint(path=path), None, timeout)
    return Connection(Endpoint(), None, timeout)


def _tls_from_environment() -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=os.environ.get("PEER_HTTP_CA_FILE"))
    if certificate := os.environ.get("PEER_HTTP_CERT_FILE"):
        context.load_cert_chain(certificate, os.environ.get("PEER_HTTP_KEY_FILE"))
    return context
