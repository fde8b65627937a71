job "stuck" {
  group "g" {
    restart {
      attempts = 0
      mode     = "fail"
    }
    reschedule {
      attempts  = 0
      unlimited = false
    }
    task "t" {
      driver = "fake"
      config {
        start_error = "the database is not there"
      }
    }
  }
}
