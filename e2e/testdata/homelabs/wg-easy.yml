# A router has a fixed address of each family, and turns IPv6 on by a sysctl.
#? swarmnet exec wg-easy_gate.1 -- get '[fd62::9]'
services:
  gate:
    image: app
    dns: 127.0.0.9
    cap_add: [NET_ADMIN]
    ports: ["8104:80/tcp", "8104:80/udp"]
    sysctls: {net.ipv6.conf.all.disable_ipv6: 0, net.ipv6.conf.all.forwarding: 1, net.ipv4.ip_forward: 1}
    networks: {tunnel: {ipv4_address: 10.62.0.9, ipv6_address: "fd62::9"}}
networks:
  tunnel: {driver: bridge, enable_ipv6: true, ipam: {config: [{subnet: 10.62.0.0/24}, {subnet: "fd62::/120"}]}}
