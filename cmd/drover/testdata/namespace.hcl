name        = "lab"
description = "experiments"
quota       = "small"
capabilities {
  enabled_task_drivers  = ["docker"]
  enabled_network_modes = ["bridge"]
}
node_pool_config {
  default = "lab"
  allowed = []
}
meta {
  team = "research"
}
