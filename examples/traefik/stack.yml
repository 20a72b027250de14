# Traefik finds two services by their labels, through the read-only socket of Docker's API.
#
#   swarmnet stack deploy -c stack.yml edge
#   curl http://NODE:8000/shop/ http://NODE:8000/blog/
#
# Deploy it with RELEASE=2: no request fails, because each old task serves until Traefik has noticed that it leaves.
x-page: &page
  image: busybox:1.37
  command: sh -c 'busybox mkdir /tmp/$$PAGE; echo "$$TEXT" >/tmp/$$PAGE/index.html; exec httpd -f -p 8080 -h /tmp'
  init: true
  healthcheck: {start_period: 1m, start_interval: 200ms}
  x-swarmnet: {health-tcp: 8080}

services:
  proxy:
    image: traefik:v3.7
    command: --providers.swarm --providers.swarm.exposedbydefault=false --entrypoints.web.address=:8000
    ports:
      - 8000:8000
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock
    depends_on: [shop, blog]
    deploy:
      labels:
        swarmnet.docker-socket: read-only
      placement:
        constraints: [node.role == manager]

  shop:
    <<: *page
    environment: {PAGE: shop, TEXT: "shop ${RELEASE:-1} on {{.Node.Hostname}}"}
    deploy:
      replicas: 3
      update_config: {order: start-first, parallelism: 0}
      labels:
        traefik.enable: "true"
        traefik.http.routers.shop.rule: PathPrefix(`/shop`)
        traefik.http.services.shop.loadbalancer.server.port: "8080"

  blog:
    <<: *page
    environment: {PAGE: blog, TEXT: "blog ${RELEASE:-1} on {{.Node.Hostname}}"}
    deploy:
      replicas: 3
      update_config: {order: stop-first, parallelism: 2}
      labels:
        traefik.enable: "true"
        traefik.http.routers.blog.rule: PathPrefix(`/blog`)
        traefik.http.services.blog.loadbalancer.server.port: "8080"
