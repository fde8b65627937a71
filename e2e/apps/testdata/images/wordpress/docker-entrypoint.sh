#!/bin/bash
set -e
if [ ! -e wp-config.php ]; then
  # Debian links to files of other packages, some of which are optional.
  tar -C /usr/share/wordpress --dereference --ignore-failed-read --exclude=.htaccess --exclude=wp-config.php \
    --owner=www-data --group=www-data -c . | tar -x
  install -o www-data -m 644 /usr/src/wp-config.php .
fi
exec "$@"
