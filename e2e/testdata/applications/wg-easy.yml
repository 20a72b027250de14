# A router keeps its state in the project's own folder, and has a fixed address on a bridge with IPv6.
#> becomes an overlay
#? get 8014/state/compose.yml
services:
  vpn:
    image: app
    networks: {tunnel: {ipv4_address: 10.77.0.7}}
    volumes: [".:/state"]
    ports: ["8014:80/tcp", "8014:80/udp"]
    cap_add: [NET_ADMIN]
    sysctls: [net.ipv4.ip_forward=1]
networks:
  tunnel: {driver: bridge, enable_ipv6: true, ipam: {config: [{subnet: 10.77.0.0/24}, {subnet: "fd77::/120"}]}}
