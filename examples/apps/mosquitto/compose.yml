# An MQTT broker at port 1883 of its node, with the user "app". A one-shot service writes the password file.
#
#   echo "MQTT_PASSWORD=$PASSWORD" > .env
#   drover apply -f compose.yml --wait

name: mosquitto

services:
  users:
    image: eclipse-mosquitto:2
    user: mosquitto
    command: [sh, -c, 'cd /mosquitto/data && touch users && mosquitto_passwd -b users app "$$MQTT_PASSWORD" && sync users']
    environment:
      MQTT_PASSWORD: ${MQTT_PASSWORD}
    volumes:
      - data:/mosquitto/data

  broker:
    image: eclipse-mosquitto:2
    restart: unless-stopped
    ports:
      - "1883:1883"
    volumes:
      - ./mosquitto.conf:/mosquitto/config/mosquitto.conf:ro
      - data:/mosquitto/data
    depends_on:
      users:
        condition: service_completed_successfully

volumes:
  data:
