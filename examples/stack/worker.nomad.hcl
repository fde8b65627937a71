# The second job of the stack. The commands are in web.nomad.hcl.

variable "program" {
  type    = string
  default = "/usr/local/bin/hello"
}

variable "version" {
  type    = string
  default = "1"
}

job "shop-worker" {
  group "worker" {
    network {
      port "http" {}
    }

    task "worker" {
      driver = "exec"

      config {
        command = var.program
      }

      env {
        HELLO_ADDR    = ":${NOMAD_PORT_http}"
        HELLO_VERSION = var.version
      }

      resources {
        cpu    = 50
        memory = "64MiB"
      }
    }
  }
}
