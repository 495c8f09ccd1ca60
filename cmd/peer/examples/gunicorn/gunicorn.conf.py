import threading
import time
from typing import Any

from peerhq import Agent

PORT = 8000
wsgi_app = "app:app"  # for Django: "mysite.wsgi"
bind = f"0.0.0.0:{PORT}"
workers = 3
agent = Agent()


def when_ready(server: Any) -> None:
    check = {"http": f"http://127.0.0.1:{PORT}/health", "interval_ms": 2000}
    # SIGHUP runs this file again, so a global variable would be lost.
    server.announcement = agent.announce("shop", PORT, check=check, required=False)
    stop = server.handle_term

    def leave_and_stop() -> None:
        server.announcement.close()
        time.sleep(1)  # keep serving until callers on other hosts know
        stop()

    server.handle_term = leave_and_stop


def on_exit(server: Any) -> None:
    server.announcement.close()


def post_worker_init(worker: Any) -> None:
    from app import relay  # imported here so that SIGHUP loads your new code

    worker.stop_leading = threading.Event()
    options = {"stop": worker.stop_leading, "at_most": 60}
    worker.leader = threading.Thread(target=agent.lead, args=["outbox", relay], kwargs=options)
    worker.leader.start()


def worker_exit(server: Any, worker: Any) -> None:
    if hasattr(worker, "leader"):  # a worker that failed to boot has no thread
        worker.stop_leading.set()
        worker.leader.join()
