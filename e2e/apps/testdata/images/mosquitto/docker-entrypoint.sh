#!/bin/bash
set -e
[ "$UID" != 0 ] || chown -R mosquitto: /mosquitto || true # the configuration may be read-only
exec "$@"
