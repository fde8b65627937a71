# Overrides for the monitoring stack: both programs are examples/hello, whose port is set here.
services:
  prometheus:
    image: app:1
    environment: {HELLO_ADDR: ":9090"}
    deploy: {update_config: {monitor: 1s}}
  grafana:
    image: app:1
    environment: {HELLO_ADDR: ":3000"}
    healthcheck: {disable: true} # the image has no shell
    deploy: {update_config: {monitor: 1s}}
