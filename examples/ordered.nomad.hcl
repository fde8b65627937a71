# A cluster whose members start in order, each with its own volume and a stable name. A shell script takes the place of
# a database such as Cassandra. See docs/storage/singletons.md.
#
#   drover volume create 'ring[0]' --node <node>
#   drover volume create 'ring[1]' --node <second node>
#   drover volume create 'ring[2]' --node <third node>
#   drover job run ordered.nomad.hcl   # starts members 0, 1 and 2, each once the previous one is healthy
#   drover job stop ring               # stops members 2, 1 and 0

job "ring" {
  group "member" {
    count   = 3
    ordered = true

    update {
      min_healthy_time = "2s"
    }

    volume "data" {
      type      = "host"
      source    = "ring"
      per_alloc = true # member 0 gets the volume ring[0], and so on
    }

    # The members are 0.ring, 1.ring and 2.ring. These names resolve before the check passes.
    service {
      name = "ring"
      port = "7000"

      check {
        name     = "joined"
        type     = "script"
        task     = "member"
        command  = "/bin/sh"
        args     = ["-c", "test -e local/joined"]
        interval = "2s"
        timeout  = "2s"
      }
    }

    # For Cassandra, use the docker driver with CASSANDRA_SEEDS = "0.ring" and destination = "/var/lib/cassandra".
    task "member" {
      driver = "exec"

      volume_mount {
        volume      = "data"
        destination = "local/data"
      }

      config {
        command = "/bin/sh"
        args = ["-c", <<-END
          date >> local/data/starts
          echo "member $NOMAD_ALLOC_INDEX started $(wc -l < local/data/starts) times, joining through 0.ring"
          touch local/joined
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
