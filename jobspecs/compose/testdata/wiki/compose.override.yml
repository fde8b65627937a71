# Overrides for production.
services:
  wiki:
    restart: always
    ports: !override
      - "127.0.0.1:8080:80"
  database:
    environment:
      MARIADB_PASSWORD: ${WIKI_PASSWORD}
