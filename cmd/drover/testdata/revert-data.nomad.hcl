variable "release" {}

job "notes" {
  group "app" {
    update {
      min_healthy_time = "0s"
      snapshot         = ["notes"]
    }
    volume "data" {
      source   = "notes"
      capacity = "64MiB"
    }
    task "app" {
      driver = "fake"
      env { RELEASE = var.release }
      volume_mount {
        volume      = "data"
        destination = "/data"
      }
    }
  }
}
