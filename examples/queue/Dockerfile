FROM debian:12-slim
RUN apt-get update && \
    apt-get install -y --no-install-recommends gunicorn python3-pika && \
    rm -r /var/lib/apt/lists/*
COPY *.py /app/
