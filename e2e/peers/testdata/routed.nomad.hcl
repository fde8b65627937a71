variable "hello" { type = string }
variable "dir" { type = string }

job "routed" {
  group "app" {
    count = 2
    update {
      max_parallel     = 2
      min_healthy_time = "1s"
    }
    network {
      port "http" {}
    }
    service {
      name     = "routed"
      provider = "consul"
      port     = "http"
      # The built-in ingress ignores tags with this prefix.
      tags = ["proxy.enable=true", "proxy.http.routers.routed.rule=PathPrefix(`/routed`)", "urlprefix-/routed"]
      meta { team = "shop" }
      check {
        type     = "script"
        command  = "/bin/sh"
        args     = ["-c", "test ! -e ${var.dir}/fail-${NOMAD_ALLOC_INDEX} || exit 2"]
        interval = "1s"
        timeout  = "10s"
      }
    }
    task "main" {
      driver = "raw_exec"
      config { command = var.hello }
      resources {
        cpu    = 20
        memory = 32
      }
    }
  }
}
