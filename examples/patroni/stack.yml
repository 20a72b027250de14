# PostgreSQL with automatic failover, on three nodes or more. Applications connect to primary:5432.
# docs/guides/high-availability.md explains it.
#
#   docker build -t localhost/patroni:1 . && docker save localhost/patroni:1 | swarmnet image load
#   export DB_PASSWORD=choose-one REPLICATION_PASSWORD=choose-another API_PASSWORD=choose-a-third
#   swarmnet stack deploy -c stack.yml pg
#   swarmnet exec pg_db.1 patronictl list
x-image: &image localhost/patroni:${RELEASE:-1}

x-members: &members
  replicas: 3
  placement: {max_replicas_per_node: 1}
  # A failed update pauses, because only you know whether the old release can still read the data.
  update_config: {parallelism: 1, order: stop-first, delay: 5s, failure_action: pause}
  rollback_config: {parallelism: 1, order: stop-first, delay: 5s}

services:
  # etcd records which member of db is the primary.
  etcd:
    image: *image
    command: etcd
    hostname: etcd-{{.Task.Slot}}
    environment:
      ETCD_NAME: etcd-{{.Task.Slot}}
      ETCD_DATA_DIR: /data/etcd
      ETCD_INITIAL_CLUSTER: etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380,etcd-3=http://etcd-3:2380
      ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
      ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd-{{.Task.Slot}}:2380
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd-{{.Task.Slot}}:2379
      ETCD_PRE_VOTE: "true" # a member behind a broken link does not depose the leader
      ETCD_ENABLE_V2: "true" # see patroni.yml
    init: true
    volumes: ["etcd:/data"]
    healthcheck: {interval: 5s, timeout: 5s, retries: 6, start_period: 10m, start_interval: 1s}
    deploy: *members
    x-swarmnet:
      health-http: 2379/health
      on-unhealthy: report # the check needs a quorum, which no restart brings back
      allow-from: [etcd, db]

  # Patroni runs PostgreSQL. On its stop signal, a primary hands over to the synchronous standby.
  db:
    image: *image
    command: patroni /etc/patroni.yml
    hostname: db-{{.Task.Slot}}
    depends_on: [etcd]
    environment:
      PATRONI_NAME: db-{{.Task.Slot}}
      PATRONI_POSTGRESQL_CONNECT_ADDRESS: db-{{.Task.Slot}}:5432
      PATRONI_RESTAPI_CONNECT_ADDRESS: db-{{.Task.Slot}}:8008
      PATRONICTL_CONFIG_FILE: /etc/patroni.yml
      PATRONI_RESTAPI_USERNAME: patroni
    init: true
    configs:
      - {source: patroni, target: /etc/patroni.yml}
      - {source: healthy, target: /etc/healthy.sh}
    volumes: ["data:/data"]
    shm_size: 256m
    stop_grace_period: 2m # for the last checkpoint
    healthcheck:
      test: sh /etc/healthy.sh
      interval: 5s
      timeout: 5s
      retries: 6 # longer than a switchover, during which no standby streams
      start_period: 1h # a new member copies the whole database
      start_interval: 1s
    deploy: *members
    x-swarmnet:
      on-unhealthy: report
      allow-from: [db, primary]
      secret-env:
        PATRONI_SUPERUSER_PASSWORD: db_password
        PATRONI_REPLICATION_PASSWORD: replication_password
        PATRONI_RESTAPI_PASSWORD: api_password

  # HAProxy forwards to the primary. A task that cannot reach it is unhealthy, so clients use the other tasks.
  primary:
    image: *image
    command: haproxy -f /etc/haproxy.cfg
    depends_on: [db]
    configs:
      - {source: haproxy, target: /etc/haproxy.cfg}
    stop_signal: SIGUSR1 # open connections get the grace period
    healthcheck: {interval: 1s, timeout: 2s, retries: 2, start_period: 1h, start_interval: 1s}
    deploy: *members
    x-swarmnet:
      health-http: 8080/health
      on-unhealthy: report

volumes:
  etcd:
    name: "{{.Service.Name}}-{{.Task.Slot}}"
  data:
    name: "{{.Service.Name}}-{{.Task.Slot}}"
    labels: {swarmnet.exclusive: "true"}

secrets:
  db_password: {environment: DB_PASSWORD}
  replication_password: {environment: REPLICATION_PASSWORD}
  api_password: {environment: API_PASSWORD}

configs:
  patroni: {file: patroni.yml}
  healthy: {file: healthy.sh}
  haproxy: {file: haproxy.cfg}
