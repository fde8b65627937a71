# Nomad's volume file format.
type      = "host"
name      = "files"
plugin_id = "mkdir"

capacity_min = "1GiB"

capability {
  access_mode     = "single-node-single-writer"
  attachment_mode = "file-system"
}

constraint {
  attribute = "${attr.kernel.name}"
  value     = "linux"
}

parameters = {
  mode = "0750"
}
