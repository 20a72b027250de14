# Containers with names, and external volumes.
services:
  first:
    image: example/grid:1.13
    container_name: first
    hostname: first
    restart: always
    entrypoint: ["/scripts/start.sh"]
    volumes: [scripts:/scripts]
    deploy:
      placement:
        constraints: [node.role == manager]
volumes:
  scripts: {external: true}
