from flask import Flask
from peerhq import Lock

app = Flask(__name__)


@app.get("/health")
def health() -> str:
    return "ok"


def relay(lock: Lock) -> None:
    print("leading with fence", lock.fence, flush=True)
    while not lock.lost.wait(1):
        ...  # do one short piece of work here
        lock.extend()
    print("stopped leading", flush=True)
