"""An application for ../wsgi_test.go that announces and leads at import time, and prints the warnings."""

import logging
import os

import peerhq

stdout = os.fdopen(1, "w", buffering=1)  # uWSGI redirects sys.stdout
logging.basicConfig(stream=stdout, format="%(message)s")
agent = peerhq.Agent()

with agent.announce("web", 8000):
    agent.lead("leader", lambda _: print("leading", file=stdout))
