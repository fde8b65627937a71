datacenter = "home"
data_dir   = "/opt/nomad/data"

client {
  enabled = true
  servers = ["10.0.0.1"]

  meta {
    "rack.row" = "a"
  }

  host_volume "uploads" {
    path = "/srv/uploads"
  }
}

plugin "docker" {
  config {
    allow_privileged = true
    extra_labels     = ["job_name"]
  }
}

consul {
  address = "127.0.0.1:8500"
}

telemetry {
  publish_allocation_metrics = true
}
