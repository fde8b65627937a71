# What containers find in volumes and in the project's directory, also after the project was removed.
x-observer: &observer
  image: observer:1
  configs: [observe.sh]

configs:
  observe.sh: {file: observe.sh}

services:
  writer:
    <<: *observer
    command: writer
    volumes:
      - seeded:/srv/seeded
      - empty:/empty
      - ./files:/files
      - ./absent:/absent
      - ./state.txt:/state.txt
    healthcheck: {test: test -e /tmp/ready, interval: 2s, start_period: 1m}

  reader:
    <<: *observer
    command: reader
    volumes: ["empty:/empty:ro", "./files:/files:ro", "./absent:/absent:ro"]
    depends_on: &after-writer
      writer: {condition: service_healthy}

  nested:
    <<: *observer
    command: nested
    volumes:
      - ./files/uploads:/uploads
      - {type: volume, source: uncopied, target: /srv/seeded, volume: {nocopy: true}}
    depends_on: *after-writer

volumes:
  seeded:
  empty:
  uncopied:
