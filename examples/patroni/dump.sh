#!/bin/sh
# Saves a dump of the stack pg with restic, and pauses nothing. It runs on a manager, with the settings of
# swarmnet-restic, which also expires these snapshots.
set -eu

# In a pipe, restic would store the beginning of a failed dump. The file has no name, so it is never left behind.
file=$(mktemp "${STAGING:-/var/tmp}/pg-dump.XXXXXX")
exec 3<>"$file"
rm "$file"

# Any member may be down. Each asks the primary, because a standby cancels long queries.
for member in pg_db.1 pg_db.2 pg_db.3; do
  # shellcheck disable=SC2016 # the task has the password
  if swarmnet exec $member sh -c 'PGPASSWORD=$PATRONI_SUPERUSER_PASSWORD pg_dumpall -h primary' >/dev/fd/3; then
    exec restic backup --host swarmnet --tag pg.dump --stdin --stdin-filename pg.sql </dev/fd/3
  fi
done
echo "the database is not saved: no member of pg_db could dump it" >&2
exit 1
