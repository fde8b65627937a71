# A service with a health check and a secret.
variable "hello" {}

job "shop" {
  update {
    min_healthy_time = "1s"
  }

  group "app" {
    count = 2

    network {
      port "http" {}
    }

    service {
      name = "shop"
      port = "http"
      tags = ["public"]

      check {
        type     = "http"
        path     = "/"
        interval = "2s"
        timeout  = "1s"
      }
    }

    task "app" {
      driver = "exec"

      config {
        command = var.hello
      }

      template {
        destination = "secrets/db.env"
        env         = true
        data        = "{{ with nomadVar \"shop/db\" }}PASSWORD={{ .password }}{{ end }}"
      }

      resources {
        cpu    = 20
        memory = 32
      }
    }
  }
}
