job "shop-web" {
  task "web" {
    driver = "exec"
    config {
      command = "/bin/sleep"
      args    = ["infinity"]
    }
  }
}
