"""Commits ten rows a second. Appends each acknowledged row and the time in nanoseconds to the file in argv[1]."""
import contextlib
import sys
import time
import uuid

import psycopg2

# The settings that docs/guides/high-availability.md recommends.
DATABASE = ("host=primary user=postgres target_session_attrs=read-write connect_timeout=3 "
            "keepalives_idle=2 keepalives_interval=1 tcp_user_timeout=5000")

with open(sys.argv[1], "a", buffering=1) as acknowledged:
    while True:
        try:
            with contextlib.closing(psycopg2.connect(DATABASE)) as connection:
                connection.autocommit = True
                cursor = connection.cursor()
                cursor.execute("create table if not exists writes (id text)")
                while True:
                    row = uuid.uuid4().hex
                    cursor.execute("insert into writes values (%s)", [row])
                    acknowledged.write(f"{row} {time.monotonic_ns()}\n")
                    time.sleep(0.1)
        except psycopg2.Error as error:
            print(str(error).partition("\n")[0], file=sys.stderr)
            time.sleep(0.2)
