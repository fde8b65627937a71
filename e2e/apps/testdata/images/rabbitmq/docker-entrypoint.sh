#!/bin/bash
set -e
if [ "$UID" = 0 ]; then
  find /var/lib/rabbitmq ! -user rabbitmq -exec chown rabbitmq {} +
  exec gosu rabbitmq "$@"
fi
exec "$@"
