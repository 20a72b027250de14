services:
  web:
    image: localhost/x
    command: serve --port 80
    env_file: app.env
    environment: {MODE: test}
    pull_policy: missing
    ports: ["80"]
    volumes: ["data:/data", "/etc/ssl:/ssl:ro"]
    secrets: [key]
    configs: [{source: page, target: /page}]
    healthcheck: {test: "true"}
    depends_on: [db]
    deploy: {replicas: 0}
  db:
    image: localhost/x
    restart: on-failure
    deploy: {replicas: 0}
    x-swarmnet: {allow-from: [web], on-node-loss: wait}
volumes:
  data:
secrets:
  key: {file: app.env}
configs:
  page: {content: "Hello ${FULL}"}
