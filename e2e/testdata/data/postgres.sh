# Runs PostgreSQL on /data, with its write-ahead log in $WAL if that is set.
set -e
if [ ! -e "$PGDATA/PG_VERSION" ]; then
  initdb --auth trust --no-locale --no-sync --data-checksums ${WAL:+--waldir "$WAL/pg"}
  echo 'host all all all trust' >>"$PGDATA/pg_hba.conf"
  sync -f "$PGDATA"
fi
exec postgres -h '*' -k /tmp -c shared_buffers=16MB -c max_wal_size=64MB -c min_wal_size=32MB
