"""Stores notes of any size: PUT and GET /notes/NAME, and GET /notes/ for their names."""

import psycopg2

from database import query


def answer(request):
    path = request["PATH_INFO"]
    name = path.removeprefix("/notes/")
    if path == "/health":
        query("select from notes limit 1")
        return "200 OK", b"healthy\n"
    if name == path:
        return "404 Not Found", b""
    if request["REQUEST_METHOD"] == "PUT":
        query(
            "insert into notes (name, body) values (%s, %s) on conflict (name) do update set body = excluded.body",
            name,
            request["wsgi.input"].read(),
        )
        return "200 OK", b"stored\n"
    if not name:
        return "200 OK", "".join(row[0] + "\n" for row in query("select name from notes order by created")).encode()
    rows = query("select body from notes where name = %s", name)
    return ("200 OK", bytes(rows[0][0])) if rows else ("404 Not Found", b"")


def application(request, start_response):
    try:
        status, body = answer(request)
    except psycopg2.OperationalError as error:
        status, body = "503 Service Unavailable", str(error).encode()
    start_response(status, [("Content-Length", str(len(body)))])
    return [body]
