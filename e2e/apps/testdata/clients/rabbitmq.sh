amqp() {
  python3 -c "
import pika
with pika.BlockingConnection(pika.URLParameters('amqp://app:$PASSWORD@rabbitmq')) as connection:
    channel = connection.channel()
    channel.confirm_delivery()
    $1"
}

setup() { amqp "channel.queue_declare('writes', durable=True)"; }
put() { amqp "channel.basic_publish('', 'writes', '$1', pika.BasicProperties(delivery_mode=2), mandatory=True)"; }

# The messages are not acknowledged, so they return to the queue.
list() { amqp "while body := channel.basic_get('writes')[2]: print(body.decode())"; }
