# Overrides for the media server: its programs are examples/hello, and the nodes have no GPU, no
# tunnel device and no media files.
services:
  jellyfin:
    image: app:1
    environment: {HELLO_ADDR: ":8096"}
    devices: !reset []
    volumes: !override ["cache:/cache"]
    deploy: {update_config: {monitor: 1s}}
  vpn:
    image: app:1
    environment: {HELLO_ADDR: ":9091"}
    devices: !reset []
    cap_add: !reset []
    deploy: {update_config: {monitor: 1s}}
  transmission:
    image: app:1
    environment: {HELLO_ADDR: ":9092"}
    volumes: !reset []
    deploy: {update_config: {monitor: 1s}}
