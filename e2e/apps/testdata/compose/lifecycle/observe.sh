db() {
  sleep 6
  serve 5432
  touch /tmp/ready
}

migrate() {
  show db-at-start fetch db:5432
  sleep 3
  append /schema/version 1
  finish
  exit 0
}

web() {
  show db-at-start fetch db:5432
  show schema-at-start cat /schema/version
  finish

  at_stop() {
    sleep 3
    show db-at-stop fetch db:5432
  }
}

unhealthy() { finish; }

restarted() {
  if [ ! -e /state/hostname ]; then
    hostname | tee /state/hostname /srv/anonymous/file /file
    exit 0
  fi

  try keeps-hostname grep -x "$(hostname)" /state/hostname
  try keeps-image-volume test -e /srv/anonymous/file
  try keeps-files test -e /file
  finish
}

exits() {
  service=$1
  finish
  sleep 1
  exit "$2"
}
