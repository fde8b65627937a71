export REDISCLI_AUTH=$PASSWORD

# Only a write that has reached a replica survives a failover.
put() {
  primary=$(redis-cli -e -h sentinel -p 26379 sentinel get-master-addr-by-name main | sed -n 1p)
  printf 'sadd writes %s\nwait 1 2000\n' "$1" | redis-cli -h "$primary" | expect '^1.[12]$'
}

# A value counts if all three servers have it.
list() {
  for i in 0 1 2; do
    redis-cli -e -h "sentinel-$i.sentinel-peers" smembers writes
  done | sort | uniq -c | awk '$1 == 3 { print $2 }'
}
