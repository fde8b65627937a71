# RabbitMQ at rabbitmq:5672, with the user "app". RabbitMQ stores its data under its host name, which a job with a
# volume keeps when it moves.
#
#   drover var put nomad/jobs/rabbitmq RABBITMQ_DEFAULT_PASS="$PASSWORD"
#   sh deploy.sh

drover deploy rabbitmq:3 --name rabbitmq --port 5672 --memory 512 --volume /var/lib/rabbitmq \
  --env RABBITMQ_DEFAULT_USER=app --secret RABBITMQ_DEFAULT_PASS
