job "shop" {
  group "g" {
    count = 2
    update {
      min_healthy_time = "0s"
    }
    network {
      port "http" {
        to = 8080
      }
    }
    service {
      name = "web"
      port = "http"
      tags = ["traefik.enable=true"]
    }
    service {
      name = "admin"
      port = "http"
      check {
        name           = "up"
        type           = "script"
        command        = "sleep" # the check keeps its initial status
        args           = ["10m"]
        interval       = "1h"
        timeout        = "10m"
        initial_status = "critical"
        on_update      = "ignore"
      }
    }
    task "t" {
      driver = "fake"
    }
  }
}
