variable "copies" { default = 1 }
variable "version" { default = "1" }

job "web" {
  update {
    max_parallel = 0
  }
  group "g" {
    count = var.copies
    task "t" {
      driver = "fake"
      env {
        HELLO_VERSION = var.version
      }
    }
  }
}
