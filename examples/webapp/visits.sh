#!/bin/sh
# Counts this visit in Redis, which answers with a line such as ":7".
visits=$(nc db 6379 <<END | sed -n 's/^:\([0-9]*\).*/\1/p'
AUTH "$(cat /run/secrets/db_password)"
INCR visits
QUIT
END
)
if [ -z "$visits" ]; then
  printf 'Status: 503\r\n\r\nthe database does not answer\n'
  exit
fi
printf 'Content-Type: text/plain\r\n\r\nvisit %s\n' "$visits"
