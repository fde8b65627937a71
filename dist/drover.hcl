# Configuration of this machine's agent. `drover up --service` and `drover join … --service` work without changes to it.
# Once the machine is in a cluster, check your edits with `drover config validate /etc/drover.d`, and apply them with
# `systemctl reload drover`. Some settings, such as bind_addr and node_class, require `systemctl restart drover`.
data_dir = "/var/lib/drover"
# bind_addr = "10.0.0.1" # listen on this address only

client {
  enabled = true
  # Jobs can select nodes by class and metadata, with constraints on ${node.class} and ${meta.rack}.
  # node_class = "ssd"
  # meta = {
  #   rack = "r1"
  # }
}
