# Start order: a web server that starts only after its database is healthy. The hello program plays both roles.
# Requires /usr/local/bin/hello on every node (see README.md).
#
#   drover job run --detach depends.nomad.hcl
#   drover job why shop   # while the web group is waiting, shows what it is waiting for

variable "program" {
  type    = string
  default = "/usr/local/bin/hello"
}

job "shop" {
  group "web" {
    depends_on {
      group     = "db"      # a group of this job; job = "db" waits for another job, which need not exist yet
      condition = "healthy" # or "started"; for a batch job, also "completed"
    }

    network {
      port "http" {}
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

  group "db" {
    update {
      min_healthy_time = "2s" # how long the checks must pass before the group counts as healthy
    }

    network {
      port "http" {}
    }

    service {
      port = "http"

      check {
        type     = "http"
        path     = "/"
        interval = "5s"
        timeout  = "2s"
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
