#!/bin/bash
set -e
if [ "$1" = influxd ] && [ ! -d /var/lib/influxdb/meta ]; then
  INFLUXDB_HTTP_BIND_ADDRESS=127.0.0.1:8086 INFLUXDB_HTTP_AUTH_ENABLED=false influxd &
  until influx -host 127.0.0.1 -execute "CREATE DATABASE $INFLUXDB_DB"; do
    kill -0 $!
    sleep 1
  done
  influx -host 127.0.0.1 \
    -execute "CREATE USER $INFLUXDB_ADMIN_USER WITH PASSWORD '$INFLUXDB_ADMIN_PASSWORD' WITH ALL PRIVILEGES"
  kill $!
  wait
fi
exec "$@"
