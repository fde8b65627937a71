job "caller" {
  group "app" {
    network { mode = "bridge" }
    update { min_healthy_time = "1s" }
    task "main" {
      driver = "raw_exec"
      config {
        command = "/bin/sleep"
        args    = ["600"]
      }
      identity {
        env  = true
        file = true
      }
      env { CHECKPOINT_DISABLE = "1" }
      resources {
        cpu    = 20
        memory = 256
      }
    }
  }
}
