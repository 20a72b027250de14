version: "3.8"
services:
  traefik:
    image: localhost/traefik:1
    user: "0"
    command:
      - --entrypoints.web.address=:80
      - --entrypoints.web.transport.keepalivemaxtime=2s
      - --providers.swarm.exposedbydefault=false
      - --providers.swarm.refreshseconds=1
      - --accesslog.filters.statuscodes=500-599
      - --global.checknewversion=false
    ports: ["80:80", "443:443"]
    dns: [192.0.2.254]
    volumes: ["/var/run/docker.sock:/var/run/docker.sock:ro"]
    networks: [proxy]
    deploy:
      placement: {constraints: [node.role == manager]}
networks:
  proxy: {external: true}
