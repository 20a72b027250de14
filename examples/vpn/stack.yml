# A WireGuard server that puts stock clients on a network. They reach its services by name, as the service vpn.
#
#   docker build -t localhost/vpn:1 . && docker save localhost/vpn:1 | swarmnet image load
#   sh add-client.sh alice NODE-IP
#   swarmnet stack deploy -c stack.yml office
#
# Then, on Alice's machine:
#
#   wg-quick up ./alice.conf
#   curl http://wiki.office.internal/
#
# To add or remove a client, change peers.conf and deploy again. That replaces the task, and clients reconnect after
# about 15 s. Policies and flows cannot tell clients apart, so run one server for each group of people. Tasks cannot
# connect to a client. While it is connected, a client may send all its DNS queries here.
services:
  vpn:
    image: localhost/vpn:1
    command: sh /server.sh
    ports: ["51821:51821/udp"] # encrypted networks use 51820
    networks: [office]
    cap_add: [NET_ADMIN]
    devices: [/dev/net/tun] # for wireguard-go, on kernels without WireGuard
    sysctls: {net.ipv4.ip_forward: 1}
    secrets: [key]
    configs:
      - {source: server, target: /server.sh}
      - {source: peers, target: /peers.conf}
    deploy:
      replicas: 1 # a client's session is in one task
      # Keeps clients from the hosts, their LANs and the internet. No host has this address (RFC 5737). With `none`,
      # clients that send all their DNS queries here would lose the names of the internet, too.
      labels: {swarmnet.allow-to: 203.0.113.1}

  wiki:
    image: ${WEB_IMAGE:-localhost/whoami:1} # your application; the default exists only in a lab
    networks: [office]
    x-swarmnet:
      allow-from: [vpn]

networks:
  office:
    name: office.internal # the domain of its services; no public name ends in .internal
    ipam:
      # add-client.sh has this subnet, too. Avoid those of home routers, such as 10.0.0.0/24 and 192.168.1.0/24.
      config: [{subnet: 10.213.1.0/24}]

secrets:
  key: {file: server.key}

configs:
  server: {file: server.sh}
  peers: {file: peers.conf}
