version: "3.8"
services:
  main:
    image: localhost/whoami:1
    volumes: ["data:/data"]
    dns: [192.0.2.254]
    networks: [proxy]
    deploy:
      placement: {constraints: [node.role == manager]}
networks:
  proxy: {external: true}
volumes:
  data: {}
