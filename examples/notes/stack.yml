# nginx, an application of your own, and PostgreSQL. A job migrates the database before each release starts.
#
#   docker build -t localhost/notes:1 . && docker save localhost/notes:1 | swarmnet image load
#   DB_PASSWORD=choose-one swarmnet stack deploy -c stack.yml notes
#   curl -T film.mp4 http://NODE-IP:8082/notes/film
#   curl -O http://NODE-IP:8082/notes/film
x-app: &app
  image: localhost/notes:${RELEASE:-1}
  environment: {PGHOST: db, PGUSER: postgres}
  secrets: [db_password]

services:
  proxy:
    image: nginx:1
    ports: ["8082:80"]
    configs:
      - {source: nginx, target: /etc/nginx/conf.d/default.conf}
    stop_grace_period: 1m # for slow downloads
    deploy:
      replicas: 2
      update_config: {order: start-first, failure_action: rollback}

  app:
    <<: *app
    depends_on:
      migrate: {condition: service_completed_successfully}
    # The check asks the database. A long start period lets a new task wait for it, instead of failing again and again.
    healthcheck: {start_period: 5m, start_interval: 500ms}
    x-swarmnet: {health-http: 8000/health}
    deploy:
      replicas: 3
      update_config: {order: start-first, failure_action: rollback}

  migrate:
    <<: *app
    command: python3 /app/database.py
    depends_on:
      db: {condition: service_healthy}
    deploy:
      mode: replicated-job
      restart_policy: {condition: none}

  db:
    image: postgres:17
    command: postgres -c wal_keep_size=1GB # for backups under load
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/db_password}
    secrets: [db_password]
    volumes: ["data:/var/lib/postgresql/data"]
    stop_signal: SIGINT
    stop_grace_period: 1m
    healthcheck: {test: pg_isready -h 127.0.0.1 -U postgres, start_period: 2m, start_interval: 500ms}
    x-swarmnet:
      allow-from: [app, migrate]

volumes:
  data:

secrets:
  db_password: {environment: DB_PASSWORD}

configs:
  nginx:
    content: |
      server {
        listen 80;
        client_max_body_size 100m;
        # With a variable, nginx looks the name up for requests, and also starts while the application is down.
        resolver 127.0.0.11 valid=1s ipv6=off;
        set $$app app;
        location / {
          proxy_pass http://$$app:8000;
        }
      }
