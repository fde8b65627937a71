export REDISCLI_AUTH=$PASSWORD

put() { redis-cli -h redis sadd writes "$1" | expect '^1$'; }
list() { redis-cli -e -h redis smembers writes; }
