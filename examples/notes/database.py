"""The application's database. As a program, it runs the migrations that the database lacks."""

from contextlib import closing
from pathlib import Path

import psycopg2

MIGRATIONS = [
    "create table notes (name text primary key, body bytea not null)",
    "alter table notes add created timestamptz not null default now()",
]


def query(statement, *arguments):
    """Runs a statement in a transaction of its own, and returns its rows."""
    password = Path("/run/secrets/db_password").read_text()
    with closing(psycopg2.connect(password=password, connect_timeout=5)) as db, db, db.cursor() as cursor:
        cursor.execute(statement, arguments)
        return cursor.fetchall() if cursor.description else []


def migrate():
    query("create table if not exists migrations (number int primary key)")
    done = len(query("select number from migrations"))
    for number, statement in enumerate(MIGRATIONS[done:], done + 1):
        query(statement + "; insert into migrations values (%s)", number)
        print("ran migration", number)


if __name__ == "__main__":
    migrate()
