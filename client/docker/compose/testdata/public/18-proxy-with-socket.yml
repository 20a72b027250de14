# A proxy that reads labels from Docker.
services:
  proxy:
    image: traefik:v3
    command: ["--providers.swarm=true"]
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
