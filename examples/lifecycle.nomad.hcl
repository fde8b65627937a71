# Task lifecycle hooks. An init task prepares the server's data, a sidecar forwards its log, and a cleanup task runs
# after all other tasks have exited, whether or not they succeeded.
#
#   drover job run lifecycle.nomad.hcl
#   drover alloc status helped
#   drover job stop helped

variable "delay" {
  type    = string
  default = "5s"
}

job "helped" {
  group "web" {
    shutdown_delay = var.delay # time between deregistering the group's services and stopping its tasks

    task "server" {
      driver = "exec"

      config {
        command = "/bin/sh"
        args    = ["-c", "cd $NOMAD_ALLOC_DIR/data; while :; do cat greeting >> log; sleep 1; done"]
      }

      resources {
        cpu    = 20
        memory = 32
      }
    }

    task "prepare" {
      driver = "exec"

      lifecycle {
        hook = "prestart" # the server starts after this task has exited successfully
      }

      config {
        command = "/bin/sh"
        args    = ["-c", "cd $NOMAD_ALLOC_DIR/data; echo hello > greeting; touch log"]
      }

      resources {
        cpu    = 20
        memory = 32
      }
    }

    task "log" {
      driver = "exec"

      lifecycle {
        hook    = "prestart" # the server starts after this task is running and its checks pass
        sidecar = true       # keeps running, and is stopped after the server
      }

      config {
        command = "/bin/sh"
        args    = ["-c", "cd $NOMAD_ALLOC_DIR/data; touch log; exec tail -f log"]
      }

      resources {
        cpu    = 20
        memory = 32
      }
    }

    task "clean-up" {
      driver = "exec"

      lifecycle {
        hook = "poststop"
      }

      config {
        command = "/bin/sh"
        args    = ["-c", "cd $NOMAD_ALLOC_DIR/data; echo \"$(wc -l < log) lines\"; rm log"]
      }

      resources {
        cpu    = 20
        memory = 32
      }
    }
  }
}
