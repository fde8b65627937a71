id           = "pg"
name         = "postgres"
type         = "csi"
plugin_id    = "disk"
capacity_min = "64MiB"

capability {
  access_mode     = "single-node-writer"
  attachment_mode = "file-system"
}

mount_options {
  fs_type     = "ext4"
  mount_flags = ["noatime"]
}

topology_request {
  required {
    topology { segments { "zone" = "a" } }
  }
}

secrets {
  password = "hunter2"
}

parameters = {
  tier = "fast"
}
