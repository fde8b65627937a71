variable "hello" { type = string }
variable "port" { default = "first" }

# Both tasks keep running when the service moves from one port to the other.
job "moving" {
  group "app" {
    update { min_healthy_time = "1s" }
    network {
      port "first" {}
      port "second" {}
    }
    service {
      name = "moving"
      port = var.port
      tags = ["proxy.enable=true", "proxy.http.routers.moving.rule=PathPrefix(`/moving`)"]
    }
    dynamic "task" {
      for_each = ["first", "second"]
      labels   = [task.value]
      content {
        driver = "raw_exec"
        config { command = var.hello }
        env {
          HELLO_ADDR    = ":$${NOMAD_PORT_${task.value}}"
          HELLO_VERSION = task.value
        }
        resources {
          cpu    = 20
          memory = 32
        }
      }
    }
  }
}
