# The options of a container.
x-observer: &observer
  image: observer:1
  configs: [observe.sh]

configs:
  observe.sh: {file: observe.sh}

secrets:
  token: {file: token.txt}

services:
  tuned:
    <<: *observer
    command: tuned
    user: postgres:postgres
    group_add: ["4000"]
    working_dir: /var
    hostname: tuned-host
    domainname: example.test
    extra_hosts: ["printer:192.0.2.7"]
    cap_drop: [ALL]
    cap_add: [KILL]
    security_opt: [no-new-privileges]
    ulimits:
      nofile: {soft: 500, hard: 900}
    sysctls:
      net.ipv4.tcp_keepalive_time: 123
    init: true
    cpus: 0.75
    mem_limit: 96m
    mem_reservation: 32m
    pids_limit: 80
    shm_size: 16m
    read_only: true
    tmpfs: ["/work:size=4m,exec,uid=7,gid=4000,mode=770", /plain, /var/cache]
    secrets: [token, {source: token, target: renamed}]
    stop_signal: SIGUSR1
    stop_grace_period: 16s

  unknown-user:
    <<: *observer
    entrypoint: [docker-entrypoint.sh, process, from-entrypoint]
    user: "1234"
    group_add: [nogroup]
    working_dir: /new/directory
    shm_size: 1000001
    ulimits: {core: 0, stack: {soft: 4194304, hard: -1}}

  image-command:
    <<: *observer
    entrypoint: []
