# A web server with three replicas on three different nodes, each on a dynamic port.
# Requires the image hello:1 (see README.md). Without --var image, it runs /usr/local/bin/hello as a native process.
#
#   drover job run --var image=hello:1 web.nomad.hcl
#   drover alloc status web                                          # shows the address of one allocation
#   drover job run --var image=hello:1 --var version=2 web.nomad.hcl   # a rolling update, one allocation at a time

variable "image" {
  type    = string
  default = ""
}

variable "program" {
  type    = string
  default = "/usr/local/bin/hello"
}

variable "version" {
  type    = string
  default = "1"
}

job "web" {
  update {
    max_parallel = 1
  }

  constraint {
    distinct_hosts = true
  }

  group "web" {
    count = 3

    network {
      port "http" {} # a dynamic port; the task gets its number as ${NOMAD_PORT_http}
    }

    task "server" {
      driver = var.image == "" ? "exec" : "docker"

      config {
        image   = var.image == "" ? null : var.image
        command = var.image == "" ? var.program : null
      }

      env {
        HELLO_ADDR    = ":${NOMAD_PORT_http}"
        HELLO_VERSION = var.version
      }

      resources {
        cpu    = 100
        memory = "64MiB"
      }
    }
  }
}
