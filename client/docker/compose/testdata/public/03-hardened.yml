# Hardening in an anchor, external secrets, and a password that a shell reads from one.
x-locked: &locked
  security_opt: [no-new-privileges:true]
  cap_drop: [ALL]
services:
  cache:
    <<: *locked
    image: redis:7
    read_only: true
    tmpfs: [/tmp, /var/run]
    command: sh -c 'redis-server --requirepass "$$(cat /run/secrets/token)"'
    secrets: [token]
    deploy:
      resources: {limits: {cpus: "1.0", memory: 512M}, reservations: {cpus: "0.05", memory: 32M}}
      placement: {constraints: [node.labels.storage == true]}
secrets:
  token: {external: true}
