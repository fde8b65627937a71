# A DNS server for the zone example.test, at UDP and TCP port 5300 of its node. It accepts changes from
# `nsupdate -k update.key`. The first apply copies ./zones into a volume, where BIND then rewrites the zone.
#
#   echo "key update { algorithm hmac-sha256; secret \"$(printf %s "$PASSWORD" | base64)\"; };" > update.key
#   drover apply -f compose.yml --wait

name: bind

services:
  dns:
    image: internetsystemsconsortium/bind9:9.18
    restart: unless-stopped
    entrypoint: [sh, -c, "chown -R bind /var/lib/bind && exec named -g -u bind -c /etc/bind/named.conf"]
    ports:
      - "5300:53/udp"
      - "5300:53/tcp"
    volumes:
      - ./named.conf:/etc/bind/named.conf:ro
      - ./zones:/var/lib/bind
    secrets:
      - update_key

secrets:
  update_key:
    file: update.key
