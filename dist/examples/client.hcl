# A worker that joins the servers of server.hcl.
name      = "m1"
data_dir  = "/var/lib/drover"
bind_addr = "10.0.1.1"

# `drover invite --offline` prints two tokens. This file contains the worker token.
join_token_file = "/etc/drover.d/token"

client {
  enabled    = true
  node_class = "general"

  # Resources reserved for the operating system. Tasks cannot use them.
  reserved {
    cpu            = 500  # MHz
    memory         = 1024 # MiB
    disk           = 4096 # MiB
    reserved_ports = "22"
  }

  meta = {
    rack = "r1"
  }

  server_join {
    retry_join = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
  }
}
