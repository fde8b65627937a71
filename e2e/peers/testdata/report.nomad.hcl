job "report" {
  type = "batch"
  parameterized {
    meta_required = ["day"]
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
