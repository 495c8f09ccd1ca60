"""A web application for ../wsgi_test.go, which takes a lock before the server forks its workers."""

import os
import threading
import time
from pathlib import Path

import peerhq

TTL = 3
agent = peerhq.Agent()
counter = Path(os.environ["COUNTER"])

with agent.lock("migration"):
    pass

if os.environ["LEAD_AT_IMPORT"] == "true":
    threading.Thread(target=agent.lead, args=["leader", lambda lock: lock.lost.wait()], daemon=True).start()


def post_worker_init(_worker=None):
    agent.announce("web", 8000)
    os.write(1, b"ready\n")


def application(environ, start_response):
    if environ["PATH_INFO"] == "/count":
        with agent.lock("counter"):
            number = int(counter.read_text())
            time.sleep(0.001)
            counter.write_text(str(number + 1))
    else:
        with agent.lock("slow", ttl=TTL, shared=True):
            time.sleep(TTL + 0.5)
    start_response("200 OK", [("Content-Length", "0")])
    return []


try:
    import uwsgi
except ImportError:
    pass  # gunicorn finds the hook by its name
else:
    uwsgi.post_fork_hook = post_worker_init
