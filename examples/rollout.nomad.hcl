# A deployment with a canary and automatic rollback.
# Requires the image hello:1 (see README.md). Without --var image, it runs /usr/local/bin/hello as a native process.
#
#   drover job run --var image=hello:1 rollout.nomad.hcl
#
# An update starts one canary alongside the three old allocations. Promote it to replace the rest:
#
#   drover job run --var image=hello:1 --var version=2 rollout.nomad.hcl
#   drover job promote rollout
#
# If the canary crashes, the deployment fails and the job is rolled back to the previous version:
#
#   drover job run --var image=hello:1 --var version=3 --var crash=1s rollout.nomad.hcl

variable "image" {
  type    = string
  default = ""
}

variable "program" {
  type    = string
  default = "/usr/local/bin/hello"
}

variable "version" {
  type    = string
  default = "1"
}

variable "crash" {
  type        = string
  default     = ""
  description = "time after which the program crashes; if empty, it keeps running"
}

job "rollout" {
  update {
    max_parallel      = 1     # allocations replaced at a time
    min_healthy_time  = "2s"  # how long a new allocation must run to count as healthy; default 10s
    healthy_deadline  = "20s" # time limit for an allocation to become healthy; default 5m
    progress_deadline = "0s"  # fail at the first unhealthy allocation; the default is to retry for 10m
    auto_revert       = true  # roll back to the last stable version if the deployment fails
    canary            = 1     # new allocations that run alongside the old ones until you promote them
  }

  group "web" {
    count = 3

    shutdown_delay = "500ms" # an old allocation keeps serving while clients switch to other allocations

    restart {
      attempts = 0 # do not restart: the allocation fails as soon as the task exits
      mode     = "fail"
    }

    network {
      port "http" {}
    }

    task "server" {
      driver = var.image == "" ? "exec" : "docker"

      config {
        image   = var.image == "" ? null : var.image
        command = var.image == "" ? var.program : null
      }

      env {
        HELLO_ADDR    = ":${NOMAD_PORT_http}"
        HELLO_NODE    = "${node.unique.name}"
        HELLO_VERSION = var.version
        HELLO_CRASH   = var.crash
      }

      resources {
        cpu    = 50
        memory = "64MiB"
      }
    }
  }
}
