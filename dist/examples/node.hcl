# One of three nodes that are both servers and workers. Set bind_addr on each node, and list all three in retry_join.
data_dir  = "/var/lib/drover"
bind_addr = "10.0.0.1"

# `drover invite --offline` prints two tokens. This file contains the server token.
join_token_file = "/etc/drover.d/token"

server {
  enabled          = true
  bootstrap_expect = 3
  retry_join       = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
}

client {
  enabled    = true
  node_class = "general"
  meta = {
    rack = "r1"
  }
}
