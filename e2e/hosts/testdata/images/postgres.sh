#!/bin/sh -e
# Like docker-entrypoint.sh of the image postgres.
[ "$1" = postgres ] || exec "$@"
if [ "$(id -u)" = 0 ]; then
  mkdir -p /var/run/postgresql
  chown -R web "$PGDATA" /var/run/postgresql
  chmod 700 "$PGDATA"
  exec /usr/bin/setpriv --reuid web --regid 1000 --clear-groups "$0" "$@"
fi
if [ ! -e "$PGDATA/PG_VERSION" ]; then
  initdb --no-sync --no-locale --auth trust --username postgres ${POSTGRES_PASSWORD_FILE:+--pwfile "$POSTGRES_PASSWORD_FILE"}
  echo 'host all all all trust' >>"$PGDATA/pg_hba.conf"
fi
shift
exec postgres -c 'listen_addresses=*' -c shared_buffers=16MB -c jit=off "$@"
