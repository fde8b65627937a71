#!/bin/bash
set -e
if [ "$1" = redis-server ] && [ "$UID" = 0 ]; then
  chown -R redis . || true # another container of the pod may be renaming a file
  exec gosu redis "$@"
fi
exec "$@"
