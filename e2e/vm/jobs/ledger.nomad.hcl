# A singleton that makes synced writes to a pool volume, without being root.
variable "cpu" {
  default = 100
}

variable "memory" {
  default = 128
}

job "ledger" {
  group "g" {
    singleton = true

    network {
      mode = "none"
    }

    update {
      min_healthy_time = "1s"
    }

    volume "data" {
      source   = "ledger"
      capacity = "32MiB"
    }

    task "t" {
      driver = "docker"
      user   = "1000"
      config {
        image = "probe:1"
        args  = ["ledger", "/data/ledger"]
      }
      volume_mount {
        volume      = "data"
        destination = "/data"
      }
      resources {
        cpu    = var.cpu
        memory = var.memory
      }
    }
  }
}
