job "nested" {
  task "t" {
    driver = "fake"
  }
}
