# A stateful job. Its data is in a volume, which survives restarts of the job and reboots of the node. A shell script
# takes the place of the database; docs/guides/stateful.md runs PostgreSQL.
#
#   drover volume create ledger --node <node>
#   drover job run database.nomad.hcl
#
# To move the job and its data to another node:
#
#   drover volume move ledger --to <other node>
#   drover alloc logs ledger   # prints "started 2 times"

job "ledger" {
  group "db" {
    volume "data" {
      type        = "host"
      source      = "ledger"                    # the job runs on this volume's node, and waits if the node is down
      access_mode = "single-node-single-writer" # only one allocation at a time can write to the volume
    }

    # For PostgreSQL, use the docker driver with image = "postgres:17" and destination = "/var/lib/postgresql/data".
    task "db" {
      driver = "exec"

      volume_mount {
        volume      = "data"
        destination = "local/data"
      }

      config {
        command = "/bin/sh"
        args = ["-c", <<-END
          cd local/data
          date >> starts
          echo "started $(wc -l < starts) times"
          exec sleep infinity
        END
        ]
      }

      resources {
        memory = "32MiB"
      }
    }
  }
}
