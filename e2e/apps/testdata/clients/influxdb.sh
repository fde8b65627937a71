# Writes go through the ingress, and queries to the service IP.
put() {
  node=$(node_with 80)
  curl -fsS -u "admin:$PASSWORD" --connect-to "::$node:" 'http://influxdb.example.test/write?db=metrics' -d "writes n=$1"
}
list() {
  influx -host influxdb -username admin -password "$PASSWORD" -database metrics -format csv \
    -execute 'SELECT n FROM writes' | cut -d, -f3
}
