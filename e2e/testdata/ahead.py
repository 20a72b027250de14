"""An echo server on port 80 or, with HOST PORT, its client. Both send segments far ahead of their own windows."""
import socket
import struct
import sys
import time

REPAIR, REPAIR_QUEUE, QUEUE_SEQ = 19, 20, 21  # linux/tcp.h
RECEIVE, SEND = 1, 2


def next_number(conn, queue):
    conn.setsockopt(socket.SOL_TCP, REPAIR, 1)
    conn.setsockopt(socket.SOL_TCP, REPAIR_QUEUE, queue)
    number = conn.getsockopt(socket.SOL_TCP, QUEUE_SEQ)
    conn.setsockopt(socket.SOL_TCP, REPAIR, -1)
    return number % 2**32


def send_ahead(conn):
    (src, sport), (dst, dport) = conn.getsockname(), conn.getpeername()
    seq = (next_number(conn, SEND) + 10**8) % 2**32
    head = struct.pack("!HHIIHH", sport, dport, seq, next_number(conn, RECEIVE), 0x5010, 1000)
    tail = b"\0\0data"
    pseudo = socket.inet_aton(src) + socket.inet_aton(dst) + struct.pack("!HH", socket.IPPROTO_TCP, 24)
    checksum = -int.from_bytes(pseudo + head + tail, "big") % 0xFFFF
    with socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_TCP) as raw:
        raw.sendto(head + struct.pack("!H", checksum) + tail, (dst, 0))


def serve():
    listener = socket.create_server(("", 80))
    while True:
        with listener.accept()[0] as conn:
            try:
                while data := conn.recv(1):
                    send_ahead(conn)
                    conn.sendall(data)
            except OSError as err:
                print(err)


def ask(host, port):
    deadline = time.monotonic() + 60
    while True:
        try:
            conn = socket.create_connection((host, port), 60)
            break
        except OSError:  # the server does not listen yet
            if time.monotonic() > deadline:
                raise
            time.sleep(0.05)
    for _ in range(5):
        conn.sendall(b"x")
        assert conn.recv(1) == b"x"
        send_ahead(conn)


if len(sys.argv) > 1:
    ask(*sys.argv[1:])
else:
    serve()
