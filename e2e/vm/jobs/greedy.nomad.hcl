# A task that uses more memory than its limit.
job "greedy" {
  type = "batch"

  group "greedy" {
    restart {
      attempts = 0
      mode     = "fail"
    }

    reschedule {
      attempts = 0
    }

    task "greedy" {
      driver = "docker"
      config {
        image = "probe:1"
        args  = ["eat"]
      }
      resources {
        cpu    = 100
        memory = 64
      }
    }
  }
}
