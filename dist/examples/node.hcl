# One of three nodes that are servers and run work. Change bind_addr and the addresses; the rest is the same on all three.
data_dir  = "/var/lib/drover"
bind_addr = "10.0.0.1"

# `drover invite --offline` prints two tokens; this file holds that of servers.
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
