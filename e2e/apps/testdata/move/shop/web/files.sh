#!/bin/sh
# files?put=N stores a number in each volume, files?list prints those that all have, and files?who names the platform.
printf 'Content-Type: text/plain\r\n\r\n'
case $QUERY_STRING in
  put=*) echo "${QUERY_STRING#put=}" | tee -a /data/uploads/writes /data/archive/writes /data/cache/writes ;;
  list) sort /data/*/writes | uniq -c | awk '$1 == 3 { print $2 }' ;;
  who) if [ "$DROVER_ALLOC_ID" ]; then echo Drover; else echo Docker; fi ;;
esac
