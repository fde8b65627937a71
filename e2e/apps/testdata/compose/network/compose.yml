# The names and ports at which containers reach each other.
x-observer: &observer
  image: observer:1
  configs: [observe.sh]

configs:
  observe.sh: {file: observe.sh}

services:
  server:
    <<: *observer
    command: server
    container_name: the_server
    hostname: server-host
    networks:
      default:
        aliases: [api, api.example.test]

  sidecar:
    <<: *observer
    command: sidecar
    network_mode: service:server

  replica:
    <<: *observer
    command: replica
    deploy: {replicas: 2}

  client:
    <<: *observer
    command: client
    links: ["server:linked"]
    depends_on: [replica]
