"""An application that creates its client at import time."""

from peerhq import Agent, LockTimeout

agent = Agent()


def send_digest() -> str:
    try:
        with agent.lock("digest", wait=0, at_least=600):
            return "sent"
    except LockTimeout:
        return "skipped"
