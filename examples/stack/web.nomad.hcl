# A stack is a set of jobs that are applied atomically: either all are registered or none is.
# Requires /usr/local/bin/hello on every node (see ../README.md). Run these commands in the examples directory:
#
#   drover apply -f stack/ --stack shop --prune --wait
#   drover stack status shop
#
# Change both jobs, and then roll both back to their versions before that apply:
#
#   drover apply -f stack/ --stack shop --prune --wait --var version=2
#   drover stack revert shop

variable "program" {
  type    = string
  default = "/usr/local/bin/hello"
}

variable "version" {
  type    = string
  default = "1"
}

job "shop-web" {
  group "web" {
    count = 2

    network {
      port "http" {}
    }

    task "server" {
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
