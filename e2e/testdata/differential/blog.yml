x-idle: &idle {image: localhost/x, deploy: {replicas: 0}}
services:
  db: *idle
  search: *idle
networks:
  default: {name: shared, external: true}
