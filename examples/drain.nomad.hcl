# A service that stays available while its nodes are drained for maintenance.
# Requires the image hello:1 (see README.md). Without --var image, it runs /usr/local/bin/hello as a native process.
#
#   drover job run --var image=hello:1 drain.nomad.hcl
#   drover node drain <node>                  # moves the node's allocations; you can then patch or reboot it
#   drover node eligibility --enable <node>   # allows new allocations on the node again

variable "image" {
  type    = string
  default = ""
}

variable "program" {
  type    = string
  default = "/usr/local/bin/hello"
}

job "drain" {
  group "web" {
    count = 4

    # How allocations move off a draining node. By default they move one at a time.
    migrate {
      max_parallel     = 2    # allocations moved at a time, across all draining nodes
      min_healthy_time = "2s" # how long a replacement must be healthy before the old allocation stops; default 10s
    }

    update {
      min_healthy_time = "2s" # the same for updates; a drain uses the longer of the two values
    }

    network {
      port "http" {}
    }

    task "server" {
      driver = var.image == "" ? "exec" : "docker"

      config {
        image   = var.image == "" ? null : var.image
        command = var.image == "" ? var.program : null
      }

      # Graceful shutdown: the task keeps running for shutdown_delay, while clients switch to other allocations. It then
      # receives kill_signal and finishes its open requests. After kill_timeout it receives SIGKILL.
      shutdown_delay = "500ms"
      kill_signal    = "SIGTERM"
      kill_timeout   = "10s"

      env {
        HELLO_ADDR = ":${NOMAD_PORT_http}"
        HELLO_NODE = "${node.unique.name}"
      }

      resources {
        cpu    = 50
        memory = "64MiB"
      }
    }
  }
}
