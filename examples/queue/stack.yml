# RabbitMQ between a producer and a consumer. A message that the producer has accepted survives every restart.
#
#   docker build -t localhost/queue:1 . && docker save localhost/queue:1 | swarmnet image load
#   BROKER_PASSWORD=choose-one swarmnet stack deploy -c stack.yml queue
#   curl -d hello http://NODE-IP:8083
#   swarmnet exec queue_consumer.1 cat /data/received
#
# If the volume has data of an older RabbitMQ, such as 3.13, set the tag to that version first. Then follow RabbitMQ's
# upgrade guide: it needs intermediate versions, and all stable feature flags enabled before each step.
x-client: &client
  image: localhost/queue:1
  environment:
    BROKER_PASSWORD: ${BROKER_PASSWORD:?}
  depends_on: [broker]

services:
  broker:
    image: rabbitmq:4
    hostname: rabbit # it keeps its data under this name, which would otherwise change with each task
    environment:
      RABBITMQ_DEFAULT_USER: app
      RABBITMQ_DEFAULT_PASS: ${BROKER_PASSWORD:?}
    volumes: ["broker:/var/lib/rabbitmq"]
    stop_grace_period: 1m
    healthcheck: {start_period: 5m}
    x-swarmnet:
      health-tcp: 5672
      allow-from: [producer, consumer]

  producer:
    <<: *client
    command: gunicorn --chdir /app --bind :8000 --threads 4 messages:produce
    ports: ["8083:8000"]
    deploy:
      replicas: 2
      update_config: {order: start-first, failure_action: rollback}

  consumer:
    <<: *client
    command: python3 /app/messages.py
    init: true
    volumes: ["received:/data"]

volumes:
  broker:
  received:
