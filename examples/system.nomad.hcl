# A system job runs one allocation on every node, including nodes that join later. Use it for log or metrics agents.
# Requires /usr/local/bin/hello on every node (see README.md).
#
#   drover job run system.nomad.hcl
#   drover ps on-every-node

variable "program" {
  type    = string
  default = "/usr/local/bin/hello"
}

job "on-every-node" {
  type = "system" # a "sysbatch" job runs to completion once on every node

  # The job runs only on nodes that satisfy its constraints.
  constraint {
    attribute = "${attr.kernel.name}"
    value     = "linux"
  }

  update {
    max_parallel     = 1    # nodes updated at a time; on each, the old allocation stops first
    min_healthy_time = "2s" # how long a new allocation must be healthy before the next node is updated
    auto_revert      = true
    # canary = 10 # percentage of nodes that run a new version until `drover job promote`
  }

  group "agent" {
    network {
      port "http" {}
    }

    task "agent" {
      driver = "exec"

      config {
        command = var.program
      }

      resources {
        cpu    = 50
        memory = "32MiB"
      }
    }
  }
}
