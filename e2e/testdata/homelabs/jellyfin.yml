# A media server on the host's network gets a directory of devices, and has a name for its host.
#$ mkdir films; touch films/one
#? busybox wget -qO- 192.0.2.1:8106/films/one
services:
  player:
    image: app
    command: httpd -f -h / -p 8106
    user: "0:0"
    network_mode: host
    extra_hosts: ["host.docker.internal:host-gateway"]
    devices: ["/dev/net:/dev/dri"]
    volumes: ["./index:/index", "./films:/films:ro"]
    healthcheck: {test: true </dev/dri/tun}
