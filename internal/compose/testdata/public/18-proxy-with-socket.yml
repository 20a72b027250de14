# A proxy that reads labels from Docker.
services:
  proxy:
    image: traefik:v3
    command: ["--providers.swarm=true"]
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
#> refused: stack.yml:7: services.proxy.volumes[0]: Docker's socket cannot be bound: swarmnet does not serve Docker's API yet, and the node's Docker would not know this cluster
