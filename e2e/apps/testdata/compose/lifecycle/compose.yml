# The order of starts and stops, and how often a container runs.
x-observer: &observer
  image: observer:1
  configs: [observe.sh]

configs:
  observe.sh: {file: observe.sh}

services:
  db:
    <<: *observer
    command: db
    healthcheck:
      test: test -e /tmp/ready
      interval: 2s
      retries: 1
      start_period: 1m

  migrate:
    <<: *observer
    command: migrate
    volumes: ["schema:/schema"]
    depends_on:
      db: {condition: service_healthy}

  web:
    <<: *observer
    command: web
    volumes: ["schema:/schema"]
    depends_on:
      db: {condition: service_healthy}
      migrate: {condition: service_completed_successfully}

  unhealthy:
    <<: *observer
    command: unhealthy
    restart: always
    healthcheck: {test: exit 1, interval: 2s, retries: 1}

  restarted: {<<: *observer, command: restarted, restart: always, volumes: ["state:/state"]}
  succeeds: {<<: *observer, command: exits succeeds 0}
  fails: {<<: *observer, command: exits fails 1, restart: "no"}
  not-retried: {<<: *observer, command: exits not-retried 0, restart: on-failure}
  retried: {<<: *observer, command: exits retried 1, restart: "on-failure:2"}

volumes:
  schema:
  state:
