# Three services know each other by address. The last to start has a low one, which the others must not get first.
#? swarmnet exec wirehole_blocker.1 -- get 10.61.0.3
services:
  recursor: {image: app, dns: 127.0.0.9, ports: [80/tcp], networks: {inner: {ipv4_address: 10.61.0.220}}}
  blocker:
    image: app
    depends_on: [recursor]
    dns: [127.0.0.1, 10.61.0.220]
    healthcheck: {test: get 10.61.0.220}
    networks: {inner: {ipv4_address: 10.61.0.110}}
  gate:
    image: app
    depends_on: [recursor, blocker]
    dns: [10.61.0.110]
    cap_add: [NET_ADMIN]
    sysctls: [net.ipv4.conf.all.src_valid_mark=1]
    volumes: ["./peers:/peers"]
    networks: {inner: {ipv4_address: 10.61.0.3}}
networks: {inner: {ipam: {config: [{subnet: 10.61.0.0/24}]}}}
