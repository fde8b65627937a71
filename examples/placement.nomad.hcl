# Placement: requirements (constraint), preferences (affinity, spread) and reservations (resources).
# Requires /usr/local/bin/hello on every node (see README.md).
#
#   drover job plan placement.nomad.hcl   # previews the placement
#   drover job run placement.nomad.hcl
#   drover job why placement              # explains the placement of the running job

variable "program" {
  type    = string
  default = "/usr/local/bin/hello"
}

job "placement" {
  datacenters = ["dc*"]   # only nodes in these datacenters; wildcards are allowed
  node_pool   = "default" # only nodes in this pool; "all" includes every node

  # A constraint is a requirement: nodes that do not satisfy it are excluded.
  constraint {
    attribute = "${attr.kernel.name}"
    value     = "linux"
  }

  # An affinity is a preference, here for nodes with an SSD. A negative weight avoids the matching nodes.
  affinity {
    attribute = "${meta.disk}"
    value     = "ssd"
    weight    = 75
  }

  # Place two thirds of the allocations in dc1 and the rest elsewhere. Without targets, they are spread evenly.
  spread {
    attribute = "${node.datacenter}"
    weight    = 100

    target "dc1" {
      percent = 66
    }
  }

  group "web" {
    count = 3

    # At most three allocations per node; for a limit per rack, use "${meta.rack}" and set it on the nodes.
    constraint {
      distinct_property = "${node.unique.name}"
      value             = 3
    }

    network {
      port "http" {}
    }

    task "server" {
      driver = "exec"

      config {
        command = var.program
      }

      env {
        HELLO_ADDR = ":${NOMAD_PORT_http}"
      }

      resources {
        cpu        = "250m"   # a quarter of a core at any clock speed; or a frequency: 500 (MHz), "1.5GHz"
        memory     = "64MiB"  # reserved
        memory_max = "256MiB" # the hard limit, if memory oversubscription is enabled:
        #                       drover operator scheduler set-config --memory-oversubscription=true
      }
    }
  }

  # A group with a dedicated CPU core and the device /dev/net/tun.
  group "tunnel" {
    count = 0 # increase if a node has the device; see drover node status --verbose <node>

    task "client" {
      driver = "exec"

      config {
        command = var.program
      }

      resources {
        cores  = 1
        memory = "64MiB"

        device "linux/tun" {
          count = 1
        }
      }
    }
  }
}
