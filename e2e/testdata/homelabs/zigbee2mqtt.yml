# A radio stick is known by a symbolic link, which only n2 has. The service's folder does not exist yet.
#> is created on n2
#? get 8112/
services:
  broker: {image: app, dns: 127.0.0.9}
  bridge:
    image: app
    dns: 127.0.0.9
    depends_on: [broker]
    devices: ["/run/by-id/stick:/dev/ttyUSB0"]
    ports: ["8112:80"]
    volumes: ["./pairings:/pairings"]
    healthcheck: {test: true </dev/ttyUSB0 && get broker}
