# Not a real application: it uses every key that the other five projects do not.
name: options

x-team: herders

services:
  main:
    extends:
      file: base.yml
      service: base
    platform: linux/amd64
    pull_policy: always
    working_dir: /srv
    entrypoint: ["/entry", "--verbose"]
    command: ["serve", "$${HOME}/site", "100%"]
    tty: true
    privileged: true
    pid: host
    cap_drop: [ALL]
    cap_add: [CAP_CHOWN, SYS_PTRACE]
    security_opt: ["seccomp:unconfined"]
    pids_limit: 200
    oom_score_adj: 500
    dns: 10.0.0.53
    dns_search: example.com
    dns_opt: ["ndots:1"]
    sysctls:
      kernel.msgmax: 16384
    extra_hosts:
      - "mail:10.0.0.7"
    environment:
      dotted.key: "1"
      FROM_OUTSIDE:
      QUOTED: 'say "hello"'
    ports:
      - "53:53/udp"
      - "53:53/tcp"
      - "8000-8010:80"
      - "443"
      - name: admin
        target: 9901
        published: "9901"
    volumes:
      - /var/lib/scratch
      - /var/run/docker.sock:/var/run/docker.sock
      - films:/films
      - office:/office
      - disk:/disk
    configs:
      - source: greeting
        target: /etc/greeting.tmpl
        uid: "1000"
        mode: 0440
    secrets:
      - source: key
        target: tls.key
      - elsewhere
    healthcheck:
      disable: true
    logging:
      driver: syslog
      options:
        syslog-address: "udp://10.0.0.9:514"
    post_start:
      - command: ["/warm-up"]
    storage_opt:
      size: 1G
    deploy:
      endpoint_mode: dnsrr
      resources:
        reservations:
          devices:
            - driver: nvidia
              count: 2
              capabilities: [gpu]
      placement:
        max_replicas_per_node: 1
        constraints:
          - node.hostname != old-1
      restart_policy:
        condition: none

  agent:
    image: registry.local/agent:1
    network_mode: none
    entrypoint: []
    logging:
      driver: none
    volumes_from:
      - main
    deploy:
      mode: global

  talker:
    image: registry.local/talker:1
    logging:
      options: {max-size: 100m, max-file: "5"}

configs:
  greeting:
    content: |
      {{ .Greeting }},
      ${NAME:-herder}!
      bye

secrets:
  key:
    file: ./tls.key
  elsewhere:
    external: true

volumes:
  films:
    driver_opts:
      type: nfs
      o: addr=10.0.0.5
      device: ":/films"
  office:
    driver_opts:
      type: cifs
      o: username=ann,password=hunter2,uid=1000
      device: //nas/office files
  disk:
    driver_opts:
      type: ext4
      device: /dev/sdb1
