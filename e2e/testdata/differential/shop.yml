x-idle: &idle {image: localhost/x, deploy: {replicas: 0}}
services:
  cache: {<<: *idle, container_name: redis}
  smtp: {<<: *idle, container_name: mail}
  db: {<<: *idle, container_name: postgres}
  index: *idle
  canary:
    <<: *idle
    links: ["index:search"]
    networks: {default: {aliases: [web]}}
networks:
  default: {name: shared, external: true}
