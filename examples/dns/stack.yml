# A DNS server with its own address on the LAN. The address follows the task from node to node.
#
#   docker build -t localhost/dns:1 . && docker save localhost/dns:1 | swarmnet image load
#   LAN=192.168.1 swarmnet stack deploy -c stack.yml dns
#   dig @192.168.1.53 registry.home.arpa
#
# A host cannot reach its own macvlan containers through its LAN interface. If the nodes themselves use this server,
# give each a macvlan interface with an unused address, and a second name server, such as the router:
#
#   ip link add shim link eth0 up type macvlan mode bridge
#   ip address add 192.168.1.41/32 dev shim
#   ip route add 192.168.1.53 dev shim
services:
  server:
    image: localhost/dns:${RELEASE:-1}
    configs:
      - {source: dnsmasq, target: /etc/dnsmasq.conf}
    networks:
      lan:
        ipv4_address: ${LAN:?the first three numbers of your LAN}.53
    x-swarmnet:
      health-tcp: 53
      on-node-loss: fence # it stops without a quorum of managers, so that its address can move safely

networks:
  lan:
    driver: macvlan
    ipam:
      config:
        - subnet: ${LAN}.0/24
          gateway: ${LAN}.${ROUTER:-1}
          ip_range: ${LAN}.48/28 # keep it outside your DHCP pool

configs:
  dnsmasq:
    content: |
      no-resolv
      server=${LAN}.${ROUTER:-1}
      local=/home.arpa/
      host-record=registry.home.arpa,${LAN}.254
