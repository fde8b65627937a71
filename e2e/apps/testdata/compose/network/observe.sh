server() {
  socat UDP-RECVFROM:7000,fork EXEC:cat &
  serve 80
  try binds-to-own-name binds server
}

binds() {
  timeout 2 socat "TCP-LISTEN:81,bind=$1" -
  [ $? = 124 ]
}

replica() { serve 80; }

sidecar() {
  retry fetch localhost:80
  show localhost fetch localhost:80
  show own-service fetch server:80
  finish
}

client() {
  for name in server network-replica-1 network-replica-2; do retry fetch $name:80; done
  for name in server SERVER the_server server-host api api.example.test linked replica network-replica-2; do
    show $name fetch $name:80
  done

  show udp socat -t 3 - UDP:server:7000 <<<datagram
  show replica-addresses wc -l < <(addresses replica)
  show docker-resolver fetch "$(dig +short +tries=1 @127.0.0.11 server):80"
  try closed-port fetch server:82
  cp /bin/ping /tmp # the copy has no file capabilities, so it does not need NET_RAW
  try ping /tmp/ping -c1 -W3 server
  finish
}
