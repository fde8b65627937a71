job "abroad" {
  region = "mars"
  task "t" {
    driver = "fake"
  }
}
