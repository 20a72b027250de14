# A monitor of disks names two devices without a target, and reads the host's records of them.
#$ mkdir -p /run/records; touch /run/records/disk
#? get 8114/run/records/disk
services:
  monitor:
    image: app
    dns: 127.0.0.9
    cap_add: [SYS_RAWIO]
    devices: [/dev/full, /dev/net/tun]
    ports: ["8114:80"]
    volumes: ["/run/records:/run/records:ro", "./history:/history"]
