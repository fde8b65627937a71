# PostgreSQL on a replicated volume. If its node is lost, it continues on the replica after 5 minutes. Replication is
# asynchronous, so that failover loses the last seconds of commits. docs/guides/stateful.md explains each step.
#
#   drover var put nomad/jobs/postgres password=$(openssl rand -hex 16)
#   drover job run postgres.nomad.hcl
#   drover exec postgres -- psql -U postgres -c "CREATE TABLE notes AS SELECT 'hello' AS body"
#   drover volume status postgres   # the primary node, the replica, and what a failover would lose
#
# To move the database to another node while it runs, without losing a commit:
#
#   drover volume move postgres --to <other node>
#   drover exec postgres -- psql -U postgres -c 'TABLE notes'

job "postgres" {
  group "db" {
    singleton = true # never runs twice, not even during a network partition

    volume "data" {
      source         = "postgres" # kept when the job is deleted
      create         = true       # by the first placement; it grows as it fills
      replicas       = 1          # on another node, updated every 10 seconds
      failover_after = "5m"       # longer than a reboot: a node that returns in time has lost nothing

      snapshot {
        every = "1h"
        keep  = 24
      }
      snapshot {
        cron = "0 3 * * *"
        keep = 14
      }
    }

    network {
      mode = "bridge"
    }

    service {
      name = "postgres" # other jobs connect to postgres:5432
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
      driver = "docker"

      config {
        image = "postgres:17.5"
      }

      volume_mount {
        volume      = "data"
        destination = "/var/lib/postgresql/data"
      }

      secret "db" {
        path = "nomad/jobs/postgres"
      }

      env {
        POSTGRES_PASSWORD = "${secret.db.password}"
      }

      resources {
        cpu    = 500
        memory = "512MiB"
      }
    }
  }
}
