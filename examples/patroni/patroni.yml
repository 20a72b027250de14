# The settings that all members share. Names and passwords come from the variables in stack.yml.
scope: postgres

# Keep etcd's v2 API with Patroni 3.0.2. With `etcd3`, a former primary that returns from a network partition can
# overwrite its successor's lock, which loses acknowledged writes.
etcd:
  hosts: [etcd-1:2379, etcd-2:2379, etcd-3:2379]

restapi:
  listen: 0.0.0.0:8008

postgresql:
  listen: 0.0.0.0:5432
  data_dir: /data/postgres
  pgpass: /tmp/pgpass
  use_unix_socket: true
  authentication:
    superuser: {username: postgres}
    replication: {username: replicator}
  basebackup: {checkpoint: fast}
  parameters:
    unix_socket_directories: /var/run/postgresql
  pg_hba:
    - local all all peer
    - host all all all scram-sha-256
    - host replication replicator all scram-sha-256

# Only the first start reads this section. Later, use `patronictl edit-config`.
bootstrap:
  initdb: [data-checksums, {encoding: UTF8}, {locale: C.UTF-8}]
  dcs:
    ttl: 20 # seconds until a silent primary is replaced; at least loop_wait + 2 * retry_timeout
    loop_wait: 2
    retry_timeout: 9
    synchronous_mode: true # only a standby that has every commit may take over
    synchronous_mode_strict: true # without a standby, commits wait
    failsafe_mode: true # without etcd, the primary keeps serving while it reaches all members
    postgresql:
      use_pg_rewind: true # a former primary discards what it never acknowledged, and rejoins
      parameters:
        wal_keep_size: 1GB
        wal_sender_timeout: 10s # commits wait this long for a silent standby, and then use the other
        wal_receiver_timeout: 10s
        wal_retrieve_retry_interval: 1s
