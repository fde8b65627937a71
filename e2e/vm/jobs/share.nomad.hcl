# A service that mounts the volume with its name at /data.
variable "name" {}

job "share" {
  id   = var.name
  name = var.name

  group "g" {
    network {
      mode = "none"
    }

    volume "data" {
      source = var.name
    }

    task "t" {
      driver = "docker"
      config {
        image = "probe:1"
      }
      volume_mount {
        volume      = "data"
        destination = "/data"
      }
      resources {
        cpu    = 20
        memory = 64
      }
    }
  }
}
