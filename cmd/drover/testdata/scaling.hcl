job "scaled" {
  group "g" {
    count = 2
    scaling {
      min     = 1
      max     = 5
      enabled = var.automatic
    }
    update {
      min_healthy_time = "0s"
    }
    task "t" {
      driver = "fake"
      resources {
        cpu = "200m"
      }
    }
  }
}

variable "automatic" {
  default = false
}
