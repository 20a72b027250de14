# Like the command of the image mariadb.
set -- --datadir=/var/lib/mysql --skip-name-resolve --innodb-log-file-size=8M --innodb-buffer-pool-size=32M \
  --innodb-use-native-aio=0
[ -e /var/lib/mysql/mysql ] || mariadb-install-db --no-defaults --basedir=/usr --skip-test-db "$@"
cat >/tmp/init.sql <<SQL
create database if not exists $MARIADB_DATABASE;
create user if not exists $MARIADB_USER identified by '$(cat "$MARIADB_PASSWORD_FILE")';
grant all on $MARIADB_DATABASE.* to $MARIADB_USER;
SQL
exec mariadbd --no-defaults --socket=/tmp/socket --init-file=/tmp/init.sql "$@"
