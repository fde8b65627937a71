# One of three dedicated servers. Set name and bind_addr on each server, and list all three in retry_join.
name      = "s1"
data_dir  = "/var/lib/drover"
bind_addr = "10.0.0.1"

# `drover invite --offline` prints two tokens. This file contains the server token.
join_token_file = "/etc/drover.d/token"

server {
  enabled          = true
  bootstrap_expect = 3
  retry_join       = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
}
