FROM debian:12-slim
RUN apt-get update && \
    apt-get install -y --no-install-recommends gunicorn python3-psycopg2 && \
    rm -r /var/lib/apt/lists/*
COPY *.py /app/
CMD ["gunicorn", "--chdir", "/app", "--bind", ":8000", "--threads", "4", "app"]
