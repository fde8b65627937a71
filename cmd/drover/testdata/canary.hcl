variable "version" { default = "1" }

job "web" {
  update {
    canary           = 1
    min_healthy_time = "1s"
  }
  group "g" {
    task "t" {
      driver = "fake"
      env {
        HELLO_VERSION = var.version
      }
    }
  }
}
