# Preemption: when the cluster is full, a job evicts allocations of lower priority. Requires /usr/local/bin/hello on
# every node (see README.md).
#
# System jobs can preempt by default. Enable preemption for service jobs:
#
#   drover operator scheduler set-config --preempt-service-scheduler=true
#
# Fill a cluster of three equal nodes with a low-priority job that reserves 60% of each node's memory. Then preview what
# a high-priority job would evict:
#
#   memory=$(($(drover node status -t '{{.Resources.MemoryMB}}' <node>) * 6 / 10))
#   drover job run --var name=reports --var priority=20 --var count=3 --var memory=$memory preemption.nomad.hcl
#   drover job plan --var name=shop --var memory=$memory preemption.nomad.hcl
#
# Restore the default:
#
#   drover operator scheduler set-config --preempt-service-scheduler=false

variable "program" {
  type    = string
  default = "/usr/local/bin/hello"
}

variable "name" {
  type    = string
  default = "shop"
}

variable "priority" {
  type    = number
  default = 80
}

variable "count" {
  type    = number
  default = 1
}

variable "memory" {
  type        = number
  default     = 300
  description = "memory in MiB; with more than half of a node's memory, only one allocation fits on each node"
}

job "preemption" {
  id       = var.name
  priority = var.priority # can preempt jobs whose priority is at least 10 lower

  group "web" {
    count = var.count

    network {
      port "http" {}
    }

    task "web" {
      driver       = "exec"
      kill_timeout = "10s" # a preempted task shuts down gracefully before the new allocation starts

      config {
        command = var.program
      }

      resources {
        cpu    = 50
        memory = var.memory
      }
    }
  }
}
