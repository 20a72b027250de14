# Like the command of the image postgres.
export PGDATA=/var/lib/postgresql/data/pg
if [ ! -e $PGDATA ]; then
  initdb --no-sync --no-locale --auth trust --username postgres
  echo 'host all all all trust' >>$PGDATA/pg_hba.conf
fi
exec postgres -c 'listen_addresses=*' -c unix_socket_directories=/tmp -c shared_buffers=16MB -c jit=off
