job "nightly" {
  type = "batch"
  periodic {
    crons = ["0 3 * * *"]
  }
  group "run" {
    task "main" {
      driver = "raw_exec"
      config {
        command = "/bin/true"
      }
      resources {
        cpu    = 20
        memory = 32
      }
    }
  }
}
