# An example job. It runs on a new agent and needs no container image:
#
#   drover job run hello.nomad.hcl
#   drover job status hello
#   drover alloc logs -f <allocation>
#   drover job stop hello
#
# To run it in a container, set an image that has a shell, either from a registry or from a file on every node
# (docker save busybox -o /srv/busybox.tar):
#
#   drover job run --var image=docker.io/library/busybox:1.36 hello.nomad.hcl
#   drover job run --var image=file:///srv/busybox.tar hello.nomad.hcl
#
# For a file:// image, the nodes need drivers { containerd { allow_files = ["/srv"] } }.

variable "image" {
  type        = string
  default     = ""
  description = "container image; if empty, the task runs as a native process"
}

variable "count" {
  type        = number
  default     = 1
  description = "number of allocations"
  validation {
    condition     = var.count >= 0 && floor(var.count) == var.count
    error_message = "count must be a whole number, 0 or more"
  }
}

variable "greeting" {
  type    = string
  default = "hello"
}

job "hello" {
  type = "service" # restarted whenever it exits; a "batch" job completes when it exits successfully

  group "hello" {
    count = var.count

    restart { # restart a failed task on the same node
      attempts = 3
      interval = "10m"
      delay    = "5s"
      mode     = "fail" # after the last attempt, reschedule on another node
    }

    task "hello" {
      driver = var.image == "" ? "exec" : "docker"

      config {
        image   = var.image == "" ? null : var.image
        command = "/bin/sh"
        args    = ["-c", local.script]
      }

      resources {
        cpu    = 50 # MHz
        memory = 32 # MiB, a hard limit
      }

      kill_timeout = "3s" # time between SIGTERM and SIGKILL
    }
  }
}

locals {
  # Write $${…} for a shell variable in braces. ${node…} and ${attr…} are interpolated on the node.
  script = <<-EOT
    trap 'echo "bye"; exit 0' TERM INT
    n=0
    while true; do
      n=$((n + 1))
      echo "${var.greeting} number $n from $NOMAD_ALLOC_NAME on ${node.unique.name}"
      sleep 2 & wait $!
    done
  EOT
}
