# A Docker Compose file, which runs as a job. Requires the image hello:1 (see README.md).
#
#   IMAGE=hello:1 drover apply -f compose.yml --wait
#   drover alloc logs greeter
name: greeter

services:
  web:
    image: ${IMAGE:-app:1}
    ports:
      - "8123:8123" # becomes a static port on the node
    environment:
      HELLO_ADDR: ":8123"
    configs:
      - greeting # becomes a template
    volumes:
      - data:/data # a named volume, which keeps the allocation on its node
    tmpfs: /scratch:size=1m
    healthcheck:
      test: [CMD, hello, check, "127.0.0.1:8123"] # becomes a readiness probe, which runs in the container
      interval: 2s
    ulimits:
      nofile: 4096
    stop_grace_period: 2s
    restart: always
    deploy:
      resources:
        limits:
          cpus: "0.5"
          memory: 48M
      update_config:
        monitor: 1s

configs:
  greeting:
    content: |
      Good day

volumes:
  data:
