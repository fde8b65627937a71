# A batch job runs to completion. Each allocation counts to three and exits. A failed task is restarted twice on its
# node, and then the allocation is rescheduled once on another node.
#
#   drover job run batch.nomad.hcl
#   drover job status batch

job "batch" {
  type     = "batch"
  priority = 30    # jobs with a higher priority are placed first
  keep_for = "24h" # how long the finished job and its logs are kept

  group "count" {
    count            = 2
    max_run_duration = "10m" # an allocation that runs longer fails and is not retried

    restart {
      attempts = 2
      interval = "1h"
      delay    = "2s"
    }

    reschedule {
      attempts = 1
      interval = "24h"
    }

    task "count" {
      driver = "exec"

      config {
        command = "/bin/sh"
        args    = ["-c", "for i in 1 2 3; do echo \"allocation $NOMAD_ALLOC_INDEX: $i\"; sleep 1; done"]
      }

      resources {
        cpu    = 50
        memory = 32
      }
    }
  }
}
