#!/usr/bin/env python3
"""A sharded consumer that processes each message exactly once.

    consumer.py DB send                                   reads lines "KEY BODY"
    peer elect --shards 4 mail -- consumer.py DB consume  runs one worker for each shard
"""

import os
import signal
import sqlite3
import sys
import time
import zlib
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from types import FrameType

SCHEMA = """
CREATE TABLE IF NOT EXISTS messages (
    id INTEGER PRIMARY KEY AUTOINCREMENT, key_hash BIGINT NOT NULL, body TEXT NOT NULL);
CREATE TABLE IF NOT EXISTS cursors (
    shard INTEGER PRIMARY KEY, shards INTEGER NOT NULL, fence BIGINT NOT NULL, position BIGINT NOT NULL);
CREATE TABLE IF NOT EXISTS results (
    message BIGINT NOT NULL, shard INTEGER NOT NULL, fence BIGINT NOT NULL, result TEXT NOT NULL);
"""
POLL_SECONDS = 0.1
BUSY_SECONDS = 30  # SQLite has one writer at a time
EXIT_USAGE = 64
EXIT_FENCED = 76  # the code of peer for a lost lock


class Fenced(Exception):
    """A later owner of the shard has raised its fence."""


@dataclass(frozen=True)
class Term:
    """One ownership of a shard."""

    shard: int
    shards: int
    fence: int


def connect(path: str) -> sqlite3.Connection:
    db = sqlite3.connect(path, timeout=BUSY_SECONDS, isolation_level=None)
    db.executescript(SCHEMA)
    return db


@contextmanager
def transaction(db: sqlite3.Connection) -> Iterator[None]:
    db.execute("BEGIN IMMEDIATE")
    with db:  # commits, or rolls back after an exception
        yield


def send(db: sqlite3.Connection, lines: Iterable[str]) -> None:
    for line in lines:
        key, _, body = line.rstrip("\n").partition(" ")
        db.execute("INSERT INTO messages (key_hash, body) VALUES (?, ?)", (zlib.crc32(key.encode()), body))


def claim(db: sqlite3.Connection, term: Term) -> int:
    """Raises the shard's fence, and only then reads its cursor.

    In the other order the previous owner could move the cursor in between. An equal
    fence is accepted, because peer restarts a worker under the same lock.
    """
    with transaction(db):
        db.execute("INSERT OR IGNORE INTO cursors VALUES (?, ?, 0, 0)", (term.shard, term.shards))
        db.execute("UPDATE cursors SET fence = ? WHERE shard = ? AND fence < ?", (term.fence, term.shard, term.fence))
        other = db.execute("SELECT shards FROM cursors WHERE shards != ?", (term.shards,)).fetchone()
        if other:
            sys.exit(f"the cursors are for {other[0]} shards, not {term.shards}: use --shards {other[0]}")
        fence, position = db.execute("SELECT fence, position FROM cursors WHERE shard = ?", (term.shard,)).fetchone()
        if fence != term.fence:
            raise Fenced
        return int(position)


def commit(db: sqlite3.Connection, term: Term, message: int, result: str) -> None:
    """Stores a result and moves the cursor, both or neither, if the fence is still this term's."""
    with transaction(db):
        moved = db.execute(
            "UPDATE cursors SET position = ? WHERE shard = ? AND fence = ?", (message, term.shard, term.fence)
        )
        if moved.rowcount == 0:
            raise Fenced
        db.execute("INSERT INTO results VALUES (?, ?, ?, ?)", (message, term.shard, term.fence, result))


def process(body: str) -> str:
    """The work. It may run twice for a message, but only one result is stored."""
    return body.upper()


def consume(db: sqlite3.Connection, term: Term) -> None:
    """Processes the shard's messages in order. After TERM it finishes the current one and returns."""
    stopping = False

    def stop(_signal: int, _frame: FrameType | None) -> None:
        nonlocal stopping
        stopping = True

    signal.signal(signal.SIGTERM, stop)
    position = claim(db, term)
    print(f"fence {term.fence}: resuming after message {position}", flush=True)
    while not stopping:
        row = db.execute(
            "SELECT id, body FROM messages WHERE id > ? AND key_hash % ? = ? ORDER BY id LIMIT 1",
            (position, term.shards, term.shard),
        ).fetchone()
        if row is None:
            time.sleep(POLL_SECONDS)
            continue
        message, body = row
        commit(db, term, message, process(body))
        position = message


def main(args: list[str]) -> int:
    match args:
        case [path, "send"]:
            with closing(connect(path)) as db:
                send(db, sys.stdin)
            return 0
        case [path, "consume"] if "PEER_SHARD" in os.environ:
            term = Term(
                shard=int(os.environ["PEER_SHARD"]),
                shards=int(os.environ["PEER_SHARDS"]),
                fence=int(os.environ["PEER_LOCK_FENCE"]),
            )
            try:
                with closing(connect(path)) as db:
                    consume(db, term)
            except Fenced:
                print(f"fence {term.fence} is stale: shard {term.shard} has a later owner", file=sys.stderr)
                return EXIT_FENCED
            return 0
    print(__doc__, file=sys.stderr)
    return EXIT_USAGE


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
