job "app" {
  group "app" {
    update {
      min_healthy_time = "0s"
    }
    task "app" {
      driver = "docker"
      config {
        image = "team/app:1"
      }
      resources {
        cpu    = 20
        memory = 48
      }
    }
  }
}
