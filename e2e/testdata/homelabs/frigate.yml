# A privileged recorder also names a device, and needs more shared memory and a tmpfs.
#? get 8111/
services:
  recorder:
    image: app
    dns: 127.0.0.9
    privileged: true
    shm_size: 96mb
    devices: [/dev/net/tun]
    ports: ["8111:80/tcp", "8111:80/udp"]
    volumes: ["./clips:/clips", {type: tmpfs, target: /tmp/segments, tmpfs: {size: 50000000}}]
    healthcheck: {test: true </dev/net/tun && echo >/tmp/segments/a}
