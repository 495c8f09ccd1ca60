"""Runs the manual's fencing statements, and the sharded consumer's, on a real database.

Usage: orderings.py DATABASE DIRECTORY STATEMENT...
"""

import itertools
import re
import sqlite3
import sys

import consumer

DATABASE, DIRECTORY, *STATEMENTS = sys.argv[1:]
STALE, NEW = 1798639203514207, 1798639203514208


class Connection:
    """A connection in autocommit mode that accepts SQLite's placeholders and dialect."""

    def __init__(self):
        if DATABASE == "postgresql":
            import psycopg2

            self.db = psycopg2.connect(host=DIRECTORY, port=5432, user="test", dbname="postgres")
            self.db.autocommit = True
        elif DATABASE == "mariadb":
            import pymysql

            self.db = pymysql.connect(unix_socket=f"{DIRECTORY}/socket", autocommit=True)
            self.execute("CREATE DATABASE IF NOT EXISTS test")
            self.execute("USE test")
        else:
            self.db = sqlite3.connect(f"{DIRECTORY}/db", isolation_level=None)
            self.execute("PRAGMA synchronous = OFF")
            self.execute("PRAGMA journal_mode = MEMORY")

    def execute(self, sql, values=()):
        if DATABASE != "sqlite":
            sql = re.sub(r":(\w+)", r"%(\1)s", sql).replace("?", "%s").replace(" IMMEDIATE", "")
            ignore = r"IGNORE \1" if DATABASE == "mariadb" else r"\1 ON CONFLICT DO NOTHING"
            sql = re.sub(r"OR IGNORE (.*)", ignore, sql).replace(" AUTOINCREMENT", "")
        cursor = self.db.cursor()
        cursor.execute(sql, values)
        return cursor

    def __enter__(self):
        return self

    def __exit__(self, error, *_):
        self.execute("ROLLBACK" if error else "COMMIT")


class Holder:
    """Follows the recipe twice: to append its mark to the row, and to write the same value again."""

    def __init__(self, db, fence, mark, recipe):
        self.db = db
        self.values = {"id": 1, "fence": fence}
        self.steps = itertools.product([mark, ""], recipe)
        self.refused = False

    def step(self):
        """Runs the next statement, and returns what it has appended."""
        mark, sql = next(self.steps)
        if self.refused:
            return ""
        cursor = self.db.execute(sql, self.values)
        if sql.startswith("SELECT"):
            self.values["body"] = cursor.fetchall()[0][0] + mark
            return ""
        self.refused = cursor.rowcount != 1
        return mark if ":body" in sql and not self.refused else ""


def check_manual(db, other_db):
    db.execute("CREATE TABLE report (id INTEGER PRIMARY KEY, body TEXT)")
    db.execute("INSERT INTO report VALUES (2, 'bystander')")
    recipe = []
    for sql in STATEMENTS:
        if sql.startswith("ALTER"):
            db.execute(sql)
        else:
            recipe.append(sql)
    steps = 2 * len(recipe)
    orderings = list(itertools.combinations(range(2 * steps), steps))
    for stale_turns in orderings:
        db.execute("DELETE FROM report WHERE id = 1")
        db.execute("INSERT INTO report (id, body) VALUES (1, '')")
        stale = Holder(db, STALE, "s", recipe)
        new = Holder(other_db, NEW, "n", recipe)
        accepted = "".join((stale if turn in stale_turns else new).step() for turn in range(2 * steps))
        rows = [body for (body,) in db.execute("SELECT body FROM report ORDER BY id")]
        where = f"with the stale holder's statements at {stale_turns}"
        assert rows == [accepted, "bystander"], f"{where}: rows = {rows}, but the writes {accepted!r} were accepted"
        assert not new.refused, f"{where}: the new holder was refused"
    print(len(orderings), "orderings")


def is_fenced(call, *args):
    try:
        call(*args)
    except consumer.Fenced:
        return True
    return False


def check_consumer(db):
    for sql in consumer.SCHEMA.split(";")[:-1]:
        db.execute(sql)
    stale = consumer.Term(0, 1, STALE)
    new = consumer.Term(0, 1, NEW)
    consumer.claim(db, stale)
    consumer.commit(db, stale, 1, "first")
    assert consumer.claim(db, new) == 1, "the new owner does not resume after message 1"
    assert is_fenced(consumer.commit, db, stale, 2, "late"), "the stale owner's commit was accepted"
    assert is_fenced(consumer.claim, db, stale), "the stale owner's claim was accepted"
    assert not is_fenced(consumer.claim, db, new), "a worker that restarted with the same token was refused"


check_manual(Connection(), Connection())
check_consumer(Connection())
