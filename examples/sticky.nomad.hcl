# A cache on a sticky ephemeral disk: a replacement allocation inherits alloc/data and local from the old one.
#
#   drover job run sticky.nomad.hcl
#   drover alloc stop cache               # replaces the allocation
#   drover job wait --for healthy cache
#   drover alloc logs cache               # prints "started 2 times"
#
# The replacement is placed on the same node if possible. With migrate, the data is also copied to another node, for
# example during a drain. If the node fails, the data is lost, so keep important data in a volume.

job "cache" {
  group "cache" {
    ephemeral_disk {
      size    = "500MiB" # an allocation that uses more fails
      sticky  = true
      migrate = true
    }

    task "cache" {
      driver = "exec"

      config {
        command = "/bin/sh"
        args    = ["-c", "echo x >> local/starts; echo started $(wc -l < local/starts) times; exec sleep infinity"]
      }

      resources {
        memory = "32MiB"
      }
    }
  }
}
