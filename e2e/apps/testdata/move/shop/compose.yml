# Has each kind of data and image that a move must bring along. The test sets PORTS and ARCHIVE in .env.
services:
  db:
    image: postgres:17
    restart: always
    command: [postgres, -c, hba_file=/etc/pg_hba.conf]
    environment:
      PGDATA: /var/lib/postgresql/data/pgdata
      POSTGRES_PASSWORD_FILE: /run/secrets/password
    secrets: [password]
    ports: ["${PORTS}1:5432"]
    volumes: ["db:/var/lib/postgresql/data", "./pg_hba.conf:/etc/pg_hba.conf:ro"]

  # Redis writes to the image's VOLUME, and only when it stops.
  queue:
    image: redis:7
    restart: unless-stopped
    command: [redis-server, --protected-mode, "no"]
    ports: ["${PORTS}2:6379"]

  web:
    build: web
    restart: always
    ports: ["${PORTS}3:80"]
    volumes: ["./uploads:/data/uploads", "archive:/data/archive", "/data/cache"]

volumes:
  db:
  archive:
    external: true
    name: ${ARCHIVE}

secrets:
  password:
    file: password.txt
