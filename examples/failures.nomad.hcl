# Failure handling: restarts, rescheduling and disconnected nodes. The task fails the first time it starts in an
# allocation, and succeeds after a restart.
#
#   drover job run failures.nomad.hcl
#   drover alloc status failures   # shows one restart and its cause

job "failures" {
  group "worker" {
    # A failed task is first restarted on the same node: after 1 second, up to 3 times in 10 minutes.
    restart {
      attempts = 3
      interval = "10m"
      delay    = "1s"
      mode     = "fail" # after the last attempt the allocation fails; "delay" retries in the next interval
    }

    # A failed allocation is rescheduled on another node after 5 s, 10 s, 20 s and so on, up to 5 minutes.
    reschedule {
      delay          = "5s"
      delay_function = "exponential"
      max_delay      = "5m"
      unlimited      = true
    }

    # An unreachable node may still be running its tasks. A replacement starts immediately on another node. If the first
    # node reconnects within two hours, the allocation that has been running longest is kept and the other is stopped.
    disconnect {
      lost_after = "2h"
      reconcile  = "longest_running"
    }

    task "worker" {
      driver = "exec"

      config {
        command = "/bin/sh"
        args    = ["-c", "[ -e local/seen ] || { touch local/seen; echo not yet; exit 1; }; echo works; exec sleep infinity"]
      }

      resources {
        cpu    = 50
        memory = "32MiB"
      }
    }
  }
}
