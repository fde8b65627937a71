job "large" {
  task "t" {
    driver = "fake"
    resources {
      memory = 4000000
    }
  }
}
