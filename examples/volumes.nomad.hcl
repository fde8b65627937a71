# A task that stores data in a host volume: a directory that is declared in the agent's configuration. Declare the
# volume on one node, as root. These commands assume that the agent was installed with --service:
#
#   mkdir -p /var/lib/diary
#   cat > /etc/drover.d/diary.hcl <<'END'
#   client {
#     host_volume "diary" {
#       path = "/var/lib/diary"
#     }
#   }
#   END
#   systemctl reload drover
#
# The job runs only on nodes that have the volume:
#
#   drover job run volumes.nomad.hcl
#   drover alloc logs diary
#
# After the job has written to the volume, it stays on that node. While the node is down, the job waits, and `drover job
# why diary` names the node. For a volume that needs no configuration, see database.nomad.hcl.

job "diary" {
  group "diary" {
    volume "data" {
      type   = "host"
      source = "diary"
    }

    task "writer" {
      driver = "exec"

      # A container can mount a volume at any path, such as /var/lib/postgresql/data. An exec task sees the node's file
      # system, so this one mounts the volume inside its task directory.
      volume_mount {
        volume      = "data"
        destination = "local/data"
      }

      config {
        command = "/bin/sh"
        args    = ["-c", "echo started by $NOMAD_ALLOC_NAME >> local/data/diary; cat local/data/diary; exec sleep infinity"]
      }

      resources {
        memory = "32MiB"
      }
    }
  }
}
