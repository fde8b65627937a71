#!/bin/bash
set -e
[ "$1" = mariadbd ] || exec "$@"

if [ "$UID" = 0 ]; then
  find /var/lib/mysql ! -user mysql -exec chown mysql: {} +
  exec gosu mysql "$0" "$@"
fi

options=(--skip-name-resolve --host-cache-size=0 --innodb-log-file-size=16M)
if [ ! -d /var/lib/mysql/mysql ]; then
  password=${MARIADB_PASSWORD:-$(<"$MARIADB_PASSWORD_FILE")}
  mariadb-install-db --skip-test-db "${options[@]}"
  mariadbd --bootstrap "${options[@]}" <<END
FLUSH PRIVILEGES;
CREATE DATABASE $MARIADB_DATABASE;
GRANT ALL ON $MARIADB_DATABASE.* TO $MARIADB_USER IDENTIFIED BY '$password';
END
fi
exec "$@" "${options[@]}" --bind-address=0.0.0.0
