# A task on m2 that makes synced writes to a volume that grows, and fails at the first error.
variable "volume" {
  type = string
}

job "growing" {
  group "g" {
    constraint {
      attribute = "${node.unique.name}"
      value     = "m2"
    }

    network {
      mode = "none"
    }

    update {
      min_healthy_time = "1s"
    }

    volume "data" {
      source = var.volume
    }

    task "t" {
      driver = "docker"
      config {
        image = "probe:1"
        args  = ["ledger", "/data/ledger"]
      }
      volume_mount {
        volume      = "data"
        destination = "/data"
      }
    }
  }
}
