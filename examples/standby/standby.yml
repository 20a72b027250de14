# Adds a second PostgreSQL server to the running stack of ../notes.
# docs/guides/high-availability.md has the commands.
#
# The two servers are alike. A server with an empty volume copies its peer and becomes the standby, and clients connect
# to the server that takes writes. So this file stays right after a promotion.
x-client: &client
  environment: {PGHOST: "db,db2", PGTARGETSESSIONATTRS: read-write}

x-server: &server
  command: sh -e /start.sh
  configs:
    - {source: start, target: /start.sh}
    - {source: access, target: /etc/pg_hba.conf}
  # The start period must cover the first copy.
  healthcheck: {test: pg_isready -h 127.0.0.1 -U postgres, start_period: 6h, start_interval: 500ms}

services:
  app: *client
  migrate: *client

  db:
    <<: *server
    environment: {PEER: db2}
    deploy:
      placement: {constraints: ["node.hostname!=${DB2_NODE:?the node for the second server}"]}
    x-swarmnet:
      allow-from: [db2]

  db2:
    <<: *server
    image: postgres:17
    environment: {PEER: db}
    secrets: [db_password]
    volumes: ["data2:/var/lib/postgresql/data"]
    stop_signal: SIGINT
    stop_grace_period: 1m
    deploy:
      placement: {constraints: ["node.hostname==${DB2_NODE}"]}
    x-swarmnet:
      allow-from: [app, migrate, db]

volumes:
  data2:

configs:
  access:
    content: |
      local all,replication all trust
      host  all,replication all all scram-sha-256
  start:
    content: |
      export PGPASSWORD="$$(cat /run/secrets/db_password)"
      cd "$$PGDATA"
      if [ ! -e PG_VERSION ]; then # it is moved last, so an interrupted copy begins again
        until rm -rf ./* && pg_basebackup -h "$$PEER" -U postgres -D copy --write-recovery-conf --checkpoint fast; do
          sleep 2
        done
        mv copy/PG_VERSION version
        mv copy/* .
        rmdir copy
        mv version PG_VERSION
      fi
      if [ ! -e standby.signal ] && psql "host=$$PEER user=postgres connect_timeout=5 target_session_attrs=primary" \
        -c '' 2>/dev/null; then
        echo "$$PEER has been promoted, so this server's data is outdated: give it an empty volume" >&2
        exit 1
      fi
      exec docker-entrypoint.sh postgres -c hba_file=/etc/pg_hba.conf -c wal_keep_size=1GB
