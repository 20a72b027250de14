# A name server takes port 53 of the hosts, and may hand out leases.
#? get 8101/
services:
  blocker:
    image: app
    dns: 127.0.0.9
    ports: ["53:80/tcp", "53:53/udp", "67:67/udp", "8101:80"]
    cap_add: [NET_ADMIN, SYS_NICE]
    volumes: ["./lists/:/lists/"]
    environment: {PASSWORD: }
