"""The application of .ci/scenario-hosts. The argument selects a part: orders, web or traffic."""

import http.server
import pathlib
import signal
import sys
import threading
import time
import urllib.request

from peerhq import Agent

LOCK_TTL = 6


def orders() -> None:
    """Works on one item at a time under a lock, and finishes the current one after SIGTERM."""
    agent = Agent()
    stopping = threading.Event()
    while not stopping.is_set():
        with agent.lock("orders", ttl=LOCK_TTL) as lock:
            signal.signal(signal.SIGTERM, lambda *_: stopping.set())
            print("enters", time.time(), lock.fence)
            if pathlib.Path("/run/long-item").exists():
                print("long item")
                stopping.wait()
                time.sleep(LOCK_TTL + 3)
            time.sleep(0.5)
            print("leaves", time.time(), lock.fence)
        signal.signal(signal.SIGTERM, signal.SIG_DFL)  # a wait for the lock may end at once


def web() -> None:
    """Serves the working directory."""
    http.server.ThreadingHTTPServer(("", 8081), http.server.SimpleHTTPRequestHandler).serve_forever()


def traffic() -> None:
    """Sends requests to the instances in rotation, without retries."""
    agent = Agent()
    while True:
        try:
            address = agent.next("shop").address
            urllib.request.urlopen(f"http://{address}/", timeout=5).close()
            print("succeeded", address)
        except Exception as error:
            print("failed:", error)
        time.sleep(0.3)


{"orders": orders, "web": web, "traffic": traffic}[sys.argv[1]]()
