# One Redis server at redis:6379, which writes each change to disk before it responds. Its configuration contains the
# password, so it is in the task's secrets directory.
#
#   drover var put nomad/jobs/redis password="$PASSWORD"
#   drover job run redis.nomad.hcl

job "redis" {
  group "redis" {
    singleton = true

    volume "data" {
      source   = "redis"
      capacity = "256MiB"
      replicas = 1
    }

    network {
      mode = "bridge"
    }

    service {
      name = "redis"
      port = "6379"
      check {
        type     = "tcp"
        interval = "5s"
        timeout  = "2s"
      }
    }

    task "redis" {
      driver = "docker"

      config {
        image = "redis:7"
        args  = ["redis-server", "/secrets/redis.conf"]
      }

      template {
        destination = "secrets/redis.conf"
        data        = <<-END
          requirepass {{ with nomadVar "nomad/jobs/redis" }}{{ .password }}{{ end }}
          appendonly yes
          appendfsync always
        END
      }

      volume_mount {
        volume      = "data"
        destination = "/data"
      }
    }
  }
}
