# The ports of each copy of testdata/move/shop start with other digits.
node=$(node_with "${PORTS}3")

sql() { PGPASSWORD=$PASSWORD PGCONNECT_TIMEOUT=3 psql -h "$node" -p "${PORTS}1" -U postgres -Atc "$1"; }
redis() { redis-cli -e -h "$node" -p "${PORTS}2" "$@"; }
web() { curl -fsS "http://$node:${PORTS}3/cgi-bin/files?$1"; }

setup() { sql 'CREATE TABLE IF NOT EXISTS writes (n int)'; }
put() {
  sql "INSERT INTO writes VALUES ($1)"
  redis sadd writes "$1"
  web "put=$1" | expect "^$1$"
}

# A number counts if all three services have it.
list() {
  { sql 'SELECT DISTINCT n FROM writes' && redis smembers writes && web list; } | sort | uniq -c | awk '$1 == 3 { print $2 }'
}

# Prints the platform that responds at each port.
who() {
  sql "CREATE TEMP TABLE who (name text); COPY who FROM PROGRAM 'echo \${DROVER_ALLOC_ID:+Drover}'; TABLE who" |
    tail -n 1 | sed 's/^$/Docker/'
  web who
}
