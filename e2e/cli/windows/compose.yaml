name: site
services:
  web:
    image: nginx
    volumes:
      - ./data/www:/www
      - /srv/logs:/logs
