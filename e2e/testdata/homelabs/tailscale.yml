# An agent with NET_ADMIN and no health check passes requests to a program on loopback. It works in user space, so it
# never has a tunnel device, and cannot be told from a VPN that has failed to start.
#~ give it a health check
services:
  agent: {image: app, command: sleep 9999, hostname: forge, dns: 127.0.0.9, cap_add: [NET_ADMIN], volumes: ["keys:/keys"]}
  forge: {image: app, network_mode: "service:agent", depends_on: [agent], volumes: ["./repositories:/repositories"]}
volumes: {keys: }
