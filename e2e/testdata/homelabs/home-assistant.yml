# A privileged hub is on the host's network, and reads the host's bus.
#$ mkdir -p /run/bus settings; touch /run/bus/socket settings/hub.yaml
#? busybox wget -qO- 192.0.2.1:8105/settings/hub.yaml
services:
  hub:
    image: app
    command: httpd -f -h / -p 8105
    network_mode: host
    privileged: true
    volumes: ["/run/home-assistant/settings:/settings", "/run/bus:/run/bus:ro"]
    healthcheck: {test: true </dev/net/tun}
