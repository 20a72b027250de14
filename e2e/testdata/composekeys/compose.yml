# Each key of a service that swarmnet accepts. N is 1 at first, and 2 after the change.
name: keys
x-all: &all {image: localhost/bare, dns: 192.0.2.254}
services:
  plain: {<<: *all}
  annotations: {<<: *all, annotations: {a: "$N"}}
  attach: {<<: *all, attach: false}
  blkio: {<<: *all, blkio_config: {weight: 300}}
  cap_add: {<<: *all, cap_add: [NET_ADMIN, cap_sys_nice]}
  cap_drop: {<<: *all, cap_drop: [CHOWN]}
  cgroup: {<<: *all, cgroup: host}
  command: {<<: *all, command: [sleep, "${N}d"]}
  configs: {<<: *all, configs: [{source: page, target: /m/page, uid: "1000", gid: "50", mode: 0440}]}
  container_name: {<<: *all, container_name: named}
  cpu_count: {<<: *all, cpu_count: 1, cpu_percent: 50}
  cpu_quota: {<<: *all, cpu_quota: "4${N}000", cpu_period: 50000}
  cpu_shares: {<<: *all, cpu_shares: "${N}00"}
  cpus: {<<: *all, cpus: "0.8$N"}
  credential_spec: {<<: *all, credential_spec: {file: values}}
  depends_on: {<<: *all, depends_on: {healthcheck: {condition: service_healthy, restart: true, required: true}}}
  deploy:
    <<: *all
    deploy:
      replicas: $N
      restart_policy: {condition: on-failure, max_attempts: 2}
      resources: {limits: {cpus: "0.9", memory: 64M, pids: 50}, reservations: {memory: 32M}}
  develop: {<<: *all, develop: {watch: [{path: values, action: restart}]}}
  device_cgroup_rules: {<<: *all, device_cgroup_rules: ["c 1:$N r"]}
  devices: {<<: *all, devices: [{source: /dev/null, target: "/dev/null$N", permissions: rw}]}
  dns: {<<: *all, dns_opt: ["ndots:$N"], dns_search: [example.test]}
  domainname: {<<: *all, domainname: "d$N.test"}
  entrypoint: {<<: *all, entrypoint: [env, "A=$N"], command: [serve]}
  no_entrypoint: {<<: *all, entrypoint: [], command: [serve]}
  env_file: {<<: *all, env_file: [{path: values, format: raw, required: true}], label_file: values}
  environment: {<<: *all, environment: ["A=$N", EMPTY=, VERSION]}
  expose: {<<: *all, expose: ["9$N", 100-101/udp]}
  extends: {<<: *all, extends: {file: compose.yml, service: cap_drop}}
  external_links:
    <<: *all
    external_links: ["keys-hostname-1:far"]
    depends_on: [hostname]
    environment: {PEERS: far}
  extra_hosts: {<<: *all, extra_hosts: ["extra=203.0.113.$N", "extra6=2001:db8::1"]}
  group_add: {<<: *all, group_add: [staff, "7$N"]}
  healthcheck:
    <<: *all
    healthcheck: {test: "true", interval: 1h, timeout: "${N}m", retries: 2, start_period: 1h, start_interval: 1s}
  hostname: {<<: *all, hostname: "host$N"}
  image: {<<: *all, image: localhost/full}
  image_check_off: {<<: *all, image: localhost/full, healthcheck: {disable: true}}
  image_check_test: {<<: *all, image: localhost/full, healthcheck: {test: [CMD, echo]}}
  image_check_times: {<<: *all, image: localhost/full, healthcheck: {retries: 7}}
  image_entrypoint: {<<: *all, image: localhost/full, entrypoint: [env, A=b], command: [serve]}
  init: {<<: *all, init: true}
  ipc: {<<: *all, ipc: host}
  isolation: {<<: *all, isolation: default, runtime: runc, userns_mode: host, platform: linux}
  labels: {<<: *all, labels: {a: "$N", empty: ""}}
  links: {<<: *all, links: ["hostname:near"], networks: [default, second], environment: {PEERS: near hostname}}
  logging: {<<: *all, logging: {driver: local, options: {max-size: "${N}m"}}}
  mac_address: {<<: *all, mac_address: "02:00:00:00:00:0$N"}
  mem_limit: {<<: *all, mem_limit: "6${N}m"}
  memswap: {<<: *all, mem_limit: 64m, memswap_limit: 96m, mem_reservation: 32m, mem_swappiness: 10}
  mode_bridge: {<<: *all, network_mode: bridge}
  mode_host: {<<: *all, network_mode: host, command: [sleep, 1d]}
  mode_none: {<<: *all, network_mode: none}
  mode_service: {image: localhost/bare, network_mode: "service:hostname", command: [sleep, 1d]}
  networks:
    <<: *all
    networks:
      fixed: {aliases: ["alias$N"], ipv4_address: 198.51.100.9, ipv6_address: "2001:db8:1::9"}
  networks_mac:
    <<: *all
    networks:
      default: {}
      second: {mac_address: "02:00:00:00:01:01", priority: 5, gw_priority: 1}
  networks_internal: {<<: *all, networks: [closed]}
  oom: {<<: *all, oom_score_adj: "${N}00", oom_kill_disable: true, mem_limit: 64m}
  pid: {<<: *all, pid: host}
  pids_limit: {<<: *all, pids_limit: "5$N"}
  ports:
    <<: *all
    ports:
      - 800$N:80
      - 8010-8011:90-91/udp
      - {name: a, mode: host, host_ip: 127.0.0.1, target: 81, published: 8020, protocol: tcp, app_protocol: http}
  hooks:
    <<: *all
    volumes: [/m/hooks]
    pre_start: [{command: touch /m/hooks/pre_start}]
    post_start: [{command: touch /m/hooks/post_start}]
    pre_stop: [{command: touch /m/hooks/pre_stop}]
  privileged: {<<: *all, privileged: true}
  profiles: {<<: *all, profiles: [chosen], pull_policy: never, pull_refresh_after: 1h}
  read_only: {<<: *all, read_only: true}
  restart: {<<: *all, restart: unless-stopped}
  scale: {<<: *all, scale: "$N"}
  secrets: {<<: *all, secrets: [{source: key, target: own, uid: "1000", gid: "50", mode: 0400}, file]}
  security_opt: {<<: *all, security_opt: ["no-new-privileges:true", seccomp=unconfined]}
  shm_size: {<<: *all, shm_size: "${N}m"}
  stdin_open: {<<: *all, stdin_open: true}
  stop: {<<: *all, stop_signal: SIGUSR1, stop_grace_period: "${N}m", init: true}
  sysctls: {<<: *all, sysctls: {net.core.somaxconn: "${N}00"}}
  tmpfs: {<<: *all, tmpfs: [/m/plain, "/m/sized:size=${N}m,exec,noatime,mode=700"]}
  tty: {<<: *all, tty: true}
  ulimits: {<<: *all, ulimits: {nofile: {soft: "${N}00", hard: 900}, core: 0}}
  use_api_socket: {<<: *all, use_api_socket: true}
  user: {<<: *all, user: web}
  volumes: {<<: *all, volumes: ["data:/m/data", "data:/m/ro:ro", /m/anonymous, "./values:/m/values:ro,z"]}
  volumes_long:
    <<: *all
    volumes:
      - {type: bind, source: ./values, target: /m/bind, read_only: true, consistency: cached,
         bind: {propagation: rprivate, create_host_path: false}}
      - {type: bind, source: ./values, target: /m/shared, bind: {selinux: z}}
      - {type: volume, target: /m/volume, volume: {nocopy: true, labels: {a: b}}}
      - {type: tmpfs, target: /m/tmpfs, tmpfs: {size: 1m, mode: 0700}}
  volumes_parent: {<<: *all, volumes: ["parent:/m/parent"], post_start: [{command: busybox mkdir -p /m/parent/sub/in}]}
  volumes_subpath:
    <<: *all
    depends_on: [volumes_parent]
    volumes: [{type: volume, source: parent, target: /m/sub, volume: {subpath: sub, nocopy: true}}]
  volumes_from: {<<: *all, volumes_from: ["volumes:ro"]}
  working_dir: {<<: *all, working_dir: "/m/dir$N"}
networks:
  second: {}
  closed: {internal: true}
  fixed:
    enable_ipv6: true
    ipam: {config: [{subnet: 198.51.100.0/24}, {subnet: "2001:db8:1::/64"}]}
volumes: {data: {}, parent: {}}
configs: {page: {content: "page $N"}}
secrets: {key: {environment: "N"}, file: {file: values}}
