job "huge" {
  type = "batch"
  group "run" {
    task "main" {
      driver = "raw_exec"
      config {
        command = "/bin/true"
      }
      resources {
        cpu    = 20
        memory = 900000
      }
    }
  }
}
