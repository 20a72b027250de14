# A page that counts its visits in a database, which only the page may reach.
#
#   DB_PASSWORD=choose-one swarmnet stack deploy -c stack.yml webapp
#   curl http://NODE:8080/cgi-bin/visits
#
# Deploy it with another password, and both services get the new one.
services:
  web:
    image: busybox:1.37
    command: httpd -f -p 8080 -h /www
    init: true
    user: "65534"
    read_only: true
    ports:
      - ${PORT:-8080}:8080
    networks: [front, back]
    secrets: [db_password]
    configs:
      - source: visits
        target: /www/cgi-bin/visits
        mode: 0555
    depends_on:
      db:
        condition: service_healthy
    deploy:
      replicas: 2
      update_config:
        order: start-first
        failure_action: rollback

  db:
    image: redis:7.4-alpine
    command: sh -c 'exec redis-server --dir /data --appendonly yes --requirepass "$$REDISCLI_AUTH"'
    networks: [back]
    volumes:
      - data:/data
    healthcheck:
      test: redis-cli ping | grep PONG
      start_period: 1m
      start_interval: 500ms
    x-swarmnet:
      allow-from: [web]
      secret-env:
        REDISCLI_AUTH: db_password

networks:
  front:
  back:
    internal: true

volumes:
  data:

secrets:
  db_password:
    environment: DB_PASSWORD

configs:
  visits:
    file: visits.sh
