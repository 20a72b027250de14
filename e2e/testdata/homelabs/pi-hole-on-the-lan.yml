# Two name servers have addresses on the LAN. They keep ports and MACs that have no use there, and one brings its own
# resolv.conf. The range begins with the first free address.
#$ echo nameserver 127.0.0.1 >resolver
#? swarmnet exec pi-hole-on-the-lan_blocker.1 -- get 192.0.2.162
services:
  blocker:
    image: app
    hostname: blocker
    mac_address: 02:00:00:00:00:61
    ports: [53/udp, 80/tcp]
    volumes: ["./resolver:/etc/resolv.conf:ro"]
    networks: {house: {ipv4_address: 192.0.2.161}}
  recursor:
    image: app
    dns: 127.0.0.9
    networks: {house: {ipv4_address: 192.0.2.162}}
networks:
  house:
    driver: macvlan
    driver_opts: {parent: eth0}
    ipam: {config: [{subnet: 192.0.2.0/24, gateway: 192.0.2.254, ip_range: 192.0.2.161/30}]}
