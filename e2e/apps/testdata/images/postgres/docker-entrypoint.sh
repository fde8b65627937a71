#!/bin/bash
set -e
[ "$1" = postgres ] || exec "$@"

if [ "$UID" = 0 ]; then
  install -d -m 700 "$PGDATA"
  find "$PGDATA" ! -user postgres -exec chown postgres {} +
  exec gosu postgres "$0" "$@"
fi

[ -s "$PGDATA/PG_VERSION" ] || initdb --pwfile="$POSTGRES_PASSWORD_FILE"
exec "$@" -c 'listen_addresses=*'
