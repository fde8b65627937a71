# A parallel batch job. The work is split into 12 parts, and each allocation processes the part that matches its index.
# A replacement allocation keeps the index.
#
#   drover job run --detach parts.nomad.hcl
#   drover job run --var at_once=6 parts.nomad.hcl   # raises the parallelism without repeating any part

variable "at_once" {
  default = 3
}

job "parts" {
  type = "batch"

  group "part" {
    count        = 12          # in Kubernetes: completions
    max_parallel = var.at_once # in Kubernetes: parallelism

    reschedule {
      attempts = 2 # counted separately for each part
      interval = "24h"
    }

    task "sum" {
      driver = "exec"

      config {
        command = "/bin/sh"
        args    = ["${NOMAD_TASK_DIR}/sum.sh"]
      }

      template {
        destination = "local/sum.sh"
        data        = <<-EOF
          first=$((NOMAD_ALLOC_INDEX * 100 + 1)) last=$((NOMAD_ALLOC_INDEX * 100 + 100))
          sum=0
          for n in $(seq $first $last); do sum=$((sum + n)); done
          echo "$first to $last: $sum"
        EOF
      }

      resources {
        cpu    = 50
        memory = 32
      }
    }
  }
}
