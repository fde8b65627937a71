# WordPress with php-fpm, nginx and MariaDB, at port 8080 of the node that runs nginx. nginx serves the files that PHP
# writes, so both mount one volume.
#
#   echo "DB_PASSWORD=$PASSWORD" > .env
#   drover apply -f compose.yml --wait

name: wordpress

services:
  web:
    image: nginx:1.27
    restart: unless-stopped
    ports:
      - "8080:80"
    volumes:
      - ./nginx.conf:/etc/nginx/conf.d/default.conf:ro
      - html:/var/www/html:ro
    depends_on:
      - php

  php:
    image: wordpress:6-fpm
    restart: unless-stopped
    environment:
      WORDPRESS_DB_HOST: db
      WORDPRESS_DB_NAME: wordpress
      WORDPRESS_DB_USER: wordpress
      WORDPRESS_DB_PASSWORD: ${DB_PASSWORD}
    volumes:
      - html:/var/www/html
    depends_on:
      db:
        condition: service_healthy

  db:
    image: mariadb:10.11
    restart: unless-stopped
    environment:
      MARIADB_RANDOM_ROOT_PASSWORD: "1"
      MARIADB_DATABASE: wordpress
      MARIADB_USER: wordpress
      MARIADB_PASSWORD: ${DB_PASSWORD}
    volumes:
      - db:/var/lib/mysql
    healthcheck:
      test: [CMD, mariadb-admin, ping, --host=127.0.0.1]
      interval: 5s
      start_period: 2m

volumes:
  html:
  db:
