node=$(node_with 1883)

put() { mosquitto_pub -h "$node" -u app -P "$PASSWORD" -q 1 --retain -t "writes/$1" -m "$1"; }

# 27 is the exit code after the time limit.
list() { mosquitto_sub -h "$node" -u app -P "$PASSWORD" -t 'writes/#' --retained-only -W 2 || [ $? = 27 ]; }
