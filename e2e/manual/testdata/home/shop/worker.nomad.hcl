job "shop-worker" {
  task "worker" {
    driver = "exec"
    config {
      command = "/bin/sleep"
      args    = ["infinity"]
    }
  }
}
