# A job brings the database up to date before the application starts.
#
#   swarmnet stack deploy -c stack.yml migration
#   swarmnet service logs migration_app
#
# Add a step to migrate.sh and deploy again: the job runs again. If it fails, the application stays as it is.
services:
  db:
    image: &redis redis:7.4-alpine
    command: redis-server --dir /data --appendonly yes --protected-mode no
    volumes:
      - data:/data
    healthcheck:
      test: redis-cli ping | grep PONG
      start_period: 1m
      start_interval: 500ms

  migrate:
    image: *redis
    command: sh -e /migrate.sh
    configs: [migrate.sh]
    depends_on:
      db:
        condition: service_healthy
    deploy:
      mode: replicated-job
      restart_policy:
        condition: none

  app:
    image: *redis
    command: sh -c 'echo "release $$RELEASE finds schema $$(redis-cli -h db get schema)"; exec sleep 1000d'
    init: true
    # Without a check, a deploy would wait 30 s for the port that the image exposes.
    healthcheck: {test: "true"}
    environment:
      RELEASE: ${RELEASE:-1}
    depends_on:
      migrate:
        condition: service_completed_successfully

volumes:
  data:

configs:
  migrate.sh:
    file: migrate.sh
