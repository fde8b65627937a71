# What a container gets where the file is silent, and how variables reach it.
x-observer: &observer
  image: observer:1
  configs: [observe.sh]

configs:
  observe.sh: {file: observe.sh}

services:
  plain:
    <<: *observer
    command: plain

  variables:
    <<: *observer
    command: variables "a b" '$$A' '$${A}' ''
    user: postgres
    env_file: variables.env
    environment:
      C: environment
      GREETING: ${GREETING} ${ABSENT:-world}
      UNSET: <${ABSENT}>
      INHERITED:
      ABSENT:
      EMPTY: ""
      LITERAL: $$A $${A} %{if} {{ .A }} \n
      MULTILINE: "a\nb"
      DB_PASSWORD: ${DB_PASSWORD}
      DB_URL: db://app:${DB_PASSWORD}@db
