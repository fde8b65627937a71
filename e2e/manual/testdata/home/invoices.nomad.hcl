# A periodic job, which a rehearsal must not launch.
job "invoices" {
  type = "batch"

  periodic {
    cron = "* * * * *"
  }
  group "invoices" {
    task "send" {
      driver = "exec"
      config {
        command = "/bin/echo"
        args    = ["sent"]
      }
      resources {
        cpu    = 20
        memory = 32
      }
    }
  }
}
