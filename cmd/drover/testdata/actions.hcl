variable "word" {
  default = "flushed"
}

job "cache" {
  update {
    min_healthy_time = "0s"
  }
  group "g" {
    task "redis" {
      driver = "fake"
      action "flush" {
        command = "echo"
        args    = [var.word]
      }
      action "fail" {
        command = "exit"
        args    = [3]
      }
    }
  }
  group "edge" {
    task "proxy" {
      driver = "fake"
      action "flush" {
        command = "flush-proxy"
      }
    }
  }
}
