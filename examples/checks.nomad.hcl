# Health checks: an HTTP check, a script check, and a restart after repeated failures.
# Requires /usr/local/bin/hello on every node (see README.md).
#
#   drover job run checks.nomad.hcl
#   drover alloc checks checked

variable "program" {
  type    = string
  default = "/usr/local/bin/hello"
}

job "checked" {
  group "web" {
    count = 2

    update {
      min_healthy_time = "2s" # how long all checks must pass before the next allocation is replaced
    }

    network {
      port "http" {}
    }

    service {
      name = "web"
      port = "http"

      check {
        name     = "answers"
        type     = "http" # or "tcp" or "grpc"
        path     = "/"
        interval = "5s"
        timeout  = "2s"
      }

      check {
        name     = "disk"
        type     = "script" # runs in the task; exit code 0 is passing, 1 is a warning, any other is critical
        command  = "/bin/sh"
        args     = ["-c", "touch $NOMAD_ALLOC_DIR/data/alive && echo writable"]
        interval = "30s"
        timeout  = "5s"
      }

      check_restart {
        limit = 3     # consecutive failures after which the task is restarted
        grace = "10s" # failures are ignored for this long after the task starts
      }
    }

    task "server" {
      driver = "exec"

      config {
        command = var.program
      }

      resources {
        cpu    = 50
        memory = "64MiB"
      }
    }
  }
}
