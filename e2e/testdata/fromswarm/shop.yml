version: "3.8"
services:
  web:
    image: localhost/whoami:1
    secrets: [password]
    configs: [settings]
    dns: [192.0.2.254]
    networks: [proxy]
    deploy:
      mode: global
      labels:
        traefik.enable: "true"
        traefik.http.routers.shop.rule: PathPrefix(`/`)
        traefik.http.services.shop.loadbalancer.server.port: "80"
networks:
  proxy: {external: true}
secrets:
  password: {external: true}
configs:
  settings: {external: true}
