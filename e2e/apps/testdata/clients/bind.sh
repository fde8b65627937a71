node=$(node_with 5300)
key=hmac-sha256:update:$(printf %s "$PASSWORD" | base64)

# Updates use UDP, and zone transfers use TCP.
put() {
  printf '%s\n' "server $node 5300" 'zone example.test' "add w$1.example.test 60 TXT $1" send | nsupdate -t 4 -y "$key"
}
list() { dig "@$node" -p 5300 -y "$key" example.test AXFR | awk -F'"' '/\sTXT\s/ { print $2 }'; }
