# Every key that works, with a value that has an effect.
services:
  web:
    image: x
    hostname: h
    domainname: d
    user: u
    working_dir: /w
    init: true
    read_only: true
    stdin_open: true
    tty: true
    stop_signal: HUP
    stop_grace_period: 1s
    oom_score_adj: 1
    shm_size: 1m
    platform: linux/amd64
    environment: [A=1]
    env_file: [{path: app.env}, {path: missing.env, required: false}]
    labels: [a=1]
    label_file: app.env
    sysctls: [net.core.somaxconn=9]
    cap_add: [NET_ADMIN]
    cap_drop: [CHOWN]
    dns: [192.0.2.1]
    dns_opt: ["ndots:2"]
    dns_search: [example.org]
    extra_hosts: ["a=192.0.2.1"]
    group_add: [audio]
    tmpfs: [/t]
    command: a
    entrypoint: b
    security_opt: [no-new-privileges]
    ulimits: {nofile: {soft: 1, hard: 2}}
    devices: [{source: /dev/a, target: /dev/b, permissions: r}]
    secrets: &files [{source: a, target: /x, uid: "1", gid: "2", mode: "0400"}, b]
    depends_on: {small: {condition: service_healthy, required: false}}
    logging: {options: {max-file: "2"}}
    healthcheck: {test: a, interval: 1s, timeout: 1s, retries: 1, start_period: 1s, start_interval: 1s}
    pull_policy: never
    ports: [{target: 1, published: 2, protocol: udp, name: a, host_ip: 127.0.0.1}, {target: 3, mode: host}]
    networks: {a: {aliases: [b]}, b: }
    volumes:
      - {source: /a, target: /1, read_only: true, bind: {propagation: rslave, create_host_path: true}}
      - {source: a, target: /2, volume: {nocopy: true, subpath: s, labels: [b=1]}}
      - {type: tmpfs, target: /3, tmpfs: {size: 1m, mode: "0700"}}
      - b:/4
    deploy:
      replicas: 2
      endpoint_mode: dnsrr
      labels: [a=1]
      update_config: &rollout
        {parallelism: 2, delay: 1s, failure_action: continue, monitor: 1s, max_failure_ratio: 0.5, order: start-first}
      rollback_config: *rollout
      restart_policy: {condition: none, delay: 1s, max_attempts: 1, window: 1s}
      placement: {constraints: [node.role==worker], max_replicas_per_node: 1, preferences: [{spread: node.labels.a}]}
      resources: {limits: {cpus: 2, memory: 2g, pids: 99}, reservations: {cpus: 1, memory: 1g}}
  sensor:
    image: x
    ports: [{target: 4, mode: ingress, host_ip: 100.64.0.0/10}, {target: 5, host_ip: 0.0.0.0}]
    privileged: true
    pid: host
    ipc: host
    security_opt: [seccomp=unconfined, apparmor=unconfined]
    runtime: nvidia
  trainer:
    image: x
    gpus: [{driver: amd, count: 1}, {device_ids: ["7"]}]
    deploy: {resources: {reservations: {devices: [{count: 2}, {driver: amd, device_ids: ["8"]}]}}}
  small:
    image: x
    configs: *files
    restart: on-failure
    cpus: 1
    mem_limit: 2g
    mem_reservation: 1g
    pids_limit: 99
    scale: 2
    x-swarmnet:
      allow-from: [web]
      secret-env: {A: a}
      on-node-loss: fence
      on-unhealthy: report
      fence-after: 9s
      keep-addresses: true
      health-tcp: 1
  third: {image: x, healthcheck: {disable: true}, deploy: {mode: global}}
  fourth: {image: x, x-swarmnet: {health-http: 1, allow-to: none}}
  fifth: # values that set additional fields of the spec
    image: x
    environment: ["A={{if .Task.Slot}}a{{end}}"]
    tmpfs: ["/t:uid=1,gid=1,exec"]
    logging: {options: {max-size: 1m}}
    healthcheck: {interval: 1s, timeout: 1s, retries: 1, start_period: 1s, start_interval: 1s}
    deploy:
      labels: {swarmnet.drain-delay: 7s, swarmnet.affinity: client-ip}
  sixth: {image: x, deploy: {labels: {swarmnet.prefer: local, swarmnet.balance: least-connections}}}
  seventh: {extends: {file: ../base.yml, service: base}, container_name: c, links: ["sixth:six"]}
  balanced: {image: x, x-swarmnet: {drain-delay: 7s, affinity: client-ip}}
  near: {image: x, x-swarmnet: {prefer: local, balance: least-connections}}
  unset: {image: x, pull_policy: missing, environment: [NOT_SET], healthcheck: {test: a}}
  confined: {image: x, deploy: {labels: {swarmnet.allow-to: '192.0.2.7:443, 2001:db8::/32'}}}
  fixed: {image: x, networks: {lan: , b: {ipv4_address: 10.9.0.53, ipv6_address: 'fd09::53'}}}
  sidecar: {image: x, x-swarmnet: {network-mode: "service:sixth"}}
  alone: {image: x, network_mode: none}
  quiet: {image: x, logging: {driver: none}}
  inactive: {image: x, profiles: [a]}
networks:
  a:
    name: own
    labels: [a=1]
    internal: true
    attachable: true
    enable_ipv6: true
    driver_opts: {mtu: 1300}
    ipam: {config: [{subnet: 10.1.0.0/16, ip_range: 10.1.1.0/24, gateway: 10.1.0.9, aux_addresses: {a: 10.1.0.8}}]}
  lan: {driver: macvlan, ipam: {config: [{subnet: 192.168.1.0/24}]}}
  b: &theirs {external: {name: theirs}}
volumes:
  a: {name: own, labels: [a=1], driver_opts: {type: none, o: bind, device: /srv}}
  b: *theirs
secrets:
  a: &file {name: own, labels: [a=1], file: app.env, template_driver: golang}
  b: *theirs
  c: {environment: A}
configs:
  a: *file
  b: *theirs
  c: {environment: A}
  d: {content: a}
