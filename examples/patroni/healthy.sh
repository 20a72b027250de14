#!/bin/sh
# A member is healthy if it is the primary, or a standby that streams from it and has caught up.
# Only then may an update or a drain stop the next member.
set -e
curl -fsS -o /dev/null 'http://127.0.0.1:8008/read-only?lag=16MB'
psql -XAtc "select not pg_is_in_recovery() or exists (select from pg_stat_wal_receiver where status = 'streaming')" |
  grep -qx t
