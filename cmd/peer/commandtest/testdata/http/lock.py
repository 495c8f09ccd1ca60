#!/usr/bin/env python3
"""Holds a lock through the agent of this host, with the standard library only.

    with hold("report") as lock:
        while lock.held():
            do_one_short_step(lock.fence)

As a program, `lock.py NAME COMMAND ARG...` runs COMMAND with the fencing token in
FENCE. If the lock is lost, it kills COMMAND and exits with 76.
"""

import contextlib
import http.client
import json
import os
import socket
import subprocess
import sys
import threading
import time
import urllib.parse
from collections.abc import Iterator
from typing import Any

MARGIN = 0.2  # seconds; the work is stopped this long before the lock expires
RETRY = 0.1  # seconds between attempts to reach a restarting agent
RELEASE_TIMEOUT = 2.0  # seconds
IO_ERRORS = (OSError, ValueError, http.client.HTTPException)  # a missing or truncated response


class LockError(Exception):
    """The lock was not acquired."""


def _post(name: str, action: str, body: dict[str, Any], timeout: float | None) -> http.client.HTTPConnection:
    """Sends a request about a lock. The caller reads the answer, and closes the connection."""
    connection = http.client.HTTPConnection(os.environ.get("PEER_HTTP_ADDR") or "127.0.0.1:7980", timeout=timeout)
    path = f"/v1/locks/{urllib.parse.quote(name, safe='')}/{action}"
    connection.request("POST", path, json.dumps(body), {"Content-Type": "application/json"})
    return connection


class Lock:
    """A held lock. The agent renews it while the connection is open; after a restart, on request."""

    def __init__(self, name: str, sent: float, acquired: dict[str, Any], at_least_ms: int) -> None:
        self.fence: int = acquired["fence"]
        self._name = name
        self._lease = {"lease": acquired.get("lease"), "at_least_ms": at_least_ms}
        self._ended = False
        self._extend(sent, acquired)

    def held(self) -> bool:
        """Reports whether the work may go on. The result is correct even if the agent hangs."""
        return not self._ended and time.monotonic() < self._deadline - MARGIN

    def _extend(self, sent: float, event: dict[str, Any]) -> None:
        """Moves the deadline to the expiry that an event of the agent confirms."""
        # Count from the request, not from now: the event may have been delayed in transit.
        written = min(sent + event["elapsed_ms"] / 1000, time.monotonic())
        self._deadline: float = written + event.get("expires_in_ms", 0) / 1000

    def _follow(self, sent: float, response: http.client.HTTPResponse, direct: bool) -> None:
        """Reads the agent's event stream until it ends, and then resumes the lock if possible."""
        # If a proxy drops the connection, the agent may still run and release the lock.
        resumes = direct
        with contextlib.suppress(*IO_ERRORS):
            for event in map(json.loads, response):
                if event["type"] in ("lost", "released") or not self.held():
                    resumes = False
                    break
                if event["type"] in ("held", "detached"):
                    self._extend(sent, event)
                if event["type"] == "detached":
                    resumes = True
        if resumes:
            threading.Thread(target=self._resume, daemon=True).start()
        else:
            self._ended = True

    def _resume(self) -> None:
        """Renews the lease by polling the restarted agent. Until then the last deadline applies."""
        renewed = False
        while self.held():
            sent = time.monotonic()
            status, answer = self._call("renew", {"wait": renewed}, max(self._deadline - sent, RETRY))
            if status in (404, 409) or not self.held():
                break
            renewed = status == 200
            if renewed:
                self._extend(sent, answer)
            else:
                time.sleep(RETRY)
        self._ended = True

    def _release(self) -> None:
        """Releases the lock, also a resumed one. If no agent answers, it expires."""
        self._ended = True
        if self._lease["lease"]:
            self._call("release", {}, RELEASE_TIMEOUT)

    def _call(self, action: str, body: dict[str, Any], timeout: float) -> tuple[int, dict[str, Any]]:
        """Returns the HTTP status and the JSON answer. The status is 0 if the agent does not answer."""
        try:
            with contextlib.closing(_post(self._name, action, {**self._lease, **body}, timeout)) as connection:
                response = connection.getresponse()
                return response.status, json.load(response)
        except IO_ERRORS:
            return 0, {}


@contextlib.contextmanager
def hold(name: str, **options: int | bool | str) -> Iterator[Lock]:
    """Waits for a lock and holds it. Options: ttl_ms, wait_ms, slots, shared, command."""
    sent = time.monotonic()  # taken before the request, so that deadlines err on the early side
    connection = _post(name, "hold", {"pid": os.getpid(), "resumable": True, **options}, None)
    # The duplicate socket keeps the lock held until the work has ended, even if the reader closes.
    with contextlib.closing(connection), connection.sock.dup() as stream:
        host, port = stream.getsockname()[:2]
        local_addr = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
        reader: threading.Thread | None = None
        try:
            response = connection.getresponse()
            if response.status != 200:
                raise LockError(json.load(response)["detail"])
            for event in map(json.loads, response):
                if event["type"] == "failed":
                    raise LockError(event["problem"]["detail"])
                if event["type"] == "acquired":
                    lock = Lock(name, sent, event, int(options.get("at_least_ms", 0)))
                    direct = event.get("client") == local_addr
                    reader = threading.Thread(target=lock._follow, args=(sent, response, direct), daemon=True)
                    reader.start()
                    try:
                        yield lock
                    finally:
                        lock._release()
                    return
            raise LockError("the agent closed the connection")
        finally:
            with contextlib.suppress(OSError):
                stream.shutdown(socket.SHUT_RDWR)  # leaves the queue, and ends the reader
            if reader:
                reader.join()  # the response must not be closed while it is read


def main(name: str, command: list[str]) -> int:
    with hold(name, ttl_ms=6000, command="lock.py") as lock:
        if not lock.held():
            return 76
        with subprocess.Popen(command, env={**os.environ, "FENCE": str(lock.fence)}) as work:
            try:
                while lock.held():
                    with contextlib.suppress(subprocess.TimeoutExpired):
                        return work.wait(MARGIN / 4)
                return 76
            finally:
                work.kill()


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit("usage: lock.py NAME COMMAND ARG...")
    try:
        sys.exit(main(sys.argv[1], sys.argv[2:]))
    except (LockError, OSError, http.client.HTTPException) as error:
        sys.exit(f"lock.py: {error}")
