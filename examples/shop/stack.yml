# A database, and on each node a client that watches it. It has no password, so it publishes no port.
services:
  db:
    image: postgres:17
    environment: {POSTGRES_HOST_AUTH_METHOD: trust}
    volumes: ["data:/var/lib/postgresql/data"]
    stop_signal: SIGINT
    healthcheck: {test: pg_isready -h 127.0.0.1, interval: 1s, start_period: 2m}
  watch:
    image: postgres:17
    command: [sh, -c, "while sleep 5; do pg_isready -h db; done"]
    stop_signal: SIGKILL
    healthcheck: {test: "true"} # without a check, a deploy would wait 30 s for the port that the image exposes
    deploy: {mode: global}
volumes:
  data:
