jbo "broken" {
  task "t" {
    driver = "fake"
  }
}
