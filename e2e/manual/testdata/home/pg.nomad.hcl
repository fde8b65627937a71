job "pg" {
  group "pg" {
    update {
      min_healthy_time = "0s"
    }
    volume "data" {
      type   = "host"
      source = "pg"
    }
    task "pg" {
      driver = "exec"
      config {
        command = "/bin/sleep"
        args    = ["86400"]
      }
      volume_mount {
        volume      = "data"
        destination = "local/data"
      }
      resources {
        cpu    = 20
        memory = 48
      }
    }
  }
}
