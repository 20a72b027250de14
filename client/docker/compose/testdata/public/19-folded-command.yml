# A command over several lines, a global service with a volume, and a variable without a value.
services:
  worker:
    image: example/news
    command: >
      work --level=INFO
      -Q first,second
    environment: {AGENT: null}
    volumes: [spool:/spool]
    deploy: {mode: global}
volumes:
  spool: {driver: local}
networks:
  default: {attachable: true}
