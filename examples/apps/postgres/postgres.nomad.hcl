# PostgreSQL at postgres:5432, and a read-only streaming standby at postgres-standby:5432. The volumes have no replicas,
# because a volume failover would set the primary back behind its standby. See docs/guides/stateful.md.
#
#   drover var put nomad/jobs/postgres password="$PASSWORD"
#   drover job run postgres.nomad.hcl

locals {
  # Each server's name, and the commands that run before the image's entrypoint.
  servers = {
    postgres = ""

    postgres-standby = <<-END
      until [ -d "$PGDATA" ]; do
        rm -rf "$PGDATA.new"
        PGPASSWORD=$(cat /secrets/password) pg_basebackup -h postgres -U postgres -D "$PGDATA.new" -R -c fast &&
          mv "$PGDATA.new" "$PGDATA" || sleep 2
      done
    END
  }
}

job "postgres" {
  constraint {
    distinct_hosts = true
  }

  dynamic "group" {
    for_each = local.servers
    labels   = [group.key]

    content {
      volume "data" {
        source   = group.key
        capacity = "1GiB"
      }

      network {
        mode = "bridge"
      }

      service {
        name = group.key
        port = "5432"
        check {
          type     = "script"
          task     = "postgres"
          command  = "pg_isready"
          args     = ["-h", "127.0.0.1", "-U", "postgres"]
          interval = "5s"
          timeout  = "5s"
        }
      }

      task "postgres" {
        driver       = "docker"
        kill_timeout = "30s"

        config {
          image   = "postgres:17"
          command = "sh"
          args = ["-c", <<-END
            ${group.value}
            exec docker-entrypoint.sh postgres -c hba_file=/local/pg_hba.conf \
              -c wal_keep_size=256MB -c max_wal_size=256MB -c wal_receiver_timeout=15s
          END
          ]
        }

        env {
          PGDATA                 = "/var/lib/postgresql/data/pgdata"
          POSTGRES_PASSWORD_FILE = "/secrets/password"
        }

        template {
          destination = "secrets/password"
          data        = "{{ with nomadVar \"nomad/jobs/postgres\" }}{{ .password }}{{ end }}"
        }

        template {
          destination = "local/pg_hba.conf"
          data        = <<-END
            local all         all     trust
            host  all         all all scram-sha-256
            host  replication all all scram-sha-256
          END
        }

        volume_mount {
          volume      = "data"
          destination = "/var/lib/postgresql/data"
        }

        resources {
          memory = "512MiB"
        }
      }
    }
  }
}
