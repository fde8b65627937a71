# A single-node development cluster with persistent data, reachable only from this machine.
# Start it with `drover agent --config dist/examples/dev.hcl`. For a cluster without persistence, use `drover agent --dev`.
data_dir  = "/tmp/drover"
bind_addr = "127.0.0.1"
log_level = "debug"

server {
  enabled          = true
  bootstrap_expect = 1
}

client {
  enabled = true
}
