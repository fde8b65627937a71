variable "hello" {}

job "web" {
  update {
    max_parallel = 0
  }
  group "g" {
    network {
      port "http" {}
    }
    task "t" {
      driver = "exec"
      config {
        command  = "/bin/sh"
        args     = ["-c", "echo begun; exec ${var.hello} >/dev/null"]
        work_dir = "/"
      }
      resources {
        cpu    = 20
        memory = 64
      }
    }
  }
}
