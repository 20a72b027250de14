# A worker on an internal network, with sysctls of several words and a tmpfs in the long form.
services:
  cleaner:
    image: example/cleaner
    read_only: true
    sysctls:
      net.ipv4.tcp_rmem: "4096 131072 ${MOST:-262144}"
    volumes:
      - {type: tmpfs, target: /tmp, tmpfs: {size: 1048576}}
    networks: [alone]
    deploy:
      update_config: {order: stop-first, failure_action: rollback, monitor: 30s}
networks:
  alone: {driver: overlay, internal: true}
