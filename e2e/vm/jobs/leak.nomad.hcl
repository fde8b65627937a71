# A task that leaks memory and has no limit.
job "leak" {
  type = "batch"

  group "leak" {
    restart {
      attempts = 0
      mode     = "fail"
    }

    reschedule {
      attempts = 0
    }

    task "leak" {
      driver = "docker"
      config {
        image             = "probe:1"
        args              = ["leak"]
        memory_hard_limit = -1
      }
      resources {
        cpu    = 100
        memory = 128
      }
    }
  }
}
