"""The producer is a web application. As a program, this is the consumer."""

import os
import time
from contextlib import contextmanager

import pika

QUEUE = "messages"


@contextmanager
def channel():
    credentials = pika.PlainCredentials("app", os.environ["BROKER_PASSWORD"])
    with pika.BlockingConnection(pika.ConnectionParameters("broker", credentials=credentials)) as connection:
        opened = connection.channel()
        opened.queue_declare(QUEUE, durable=True)
        yield opened


def produce(request, start_response):
    """Answers after the broker has the request's body on its disk."""
    try:
        with channel() as broker:
            broker.confirm_delivery()
            broker.basic_publish("", QUEUE, request["wsgi.input"].read(), pika.BasicProperties(delivery_mode=2))
        status = "200 OK"
    except (pika.exceptions.AMQPError, OSError):
        status = "503 Service Unavailable"
    start_response(status, [("Content-Length", "0")])
    return []


def consume():
    """Acknowledges a message after it is on the disk."""
    with channel() as broker, open("/data/received", "ab", buffering=0) as received:
        for delivery, _, body in broker.consume(QUEUE):
            received.write(body + b"\n")
            os.fsync(received.fileno())
            broker.basic_ack(delivery.delivery_tag)


if __name__ == "__main__":
    while True:
        try:
            consume()
        except (pika.exceptions.AMQPError, OSError) as error:
            print("waiting for the broker:", repr(error), flush=True)
            time.sleep(2)
