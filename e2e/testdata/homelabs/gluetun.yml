# A VPN client publishes the ports of two programs in its network. They share a folder with a service outside.
#? get 8107/ && get 8117/ && swarmnet exec gluetun_library.1 -- get tunnel:81
services:
  tunnel:
    image: app
    command: sleep 9999
    container_name: exit
    dns: 127.0.0.9
    cap_add: [NET_ADMIN]
    devices: ["/dev/net/tun:/dev/net/tun"]
    ports: ["8107:80", "8117:81"]
    volumes: ["./servers:/servers"]
    healthcheck: {test: true </dev/net/tun}
  fetcher:
    image: app
    network_mode: service:tunnel
    depends_on: {tunnel: {condition: service_healthy}}
    volumes: ["./incoming:/incoming"]
  indexer: {image: app, command: httpd -f -h / -p 81, network_mode: "container:exit", healthcheck: {test: get 127.0.0.1}}
  library: {image: app, dns: 127.0.0.9, volumes: ["./incoming:/incoming"]}
