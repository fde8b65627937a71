# Converted from compose.yml by `drover convert`.

job "thumbnails" {
  group "broker" {
    network {
      mode = "bridge"
    }

    service {
      name    = "broker"
      port    = "5672"
      aliases = ["broker"]

      check {
        type     = "script"
        command  = "/bin/sh"
        args     = ["-c", "rabbitmq-diagnostics -q ping"]
        interval = "30s"
        timeout  = "10s"
      }
    }

    task "broker" {
      driver = "docker"

      config {
        image    = "rabbitmq:4"
        volumes  = ["thumbnails_messages:/var/lib/rabbitmq"]
        hostname = "broker"
        ulimit = {
          nofile = "64000"
        }
      }

      resources {
        memory = "512MiB" # a default, because Compose sets no limit
      }
    }
  }

  group "publish" {
    depends_on {
      group     = "broker"
      condition = "healthy"
    }

    network {
      mode = "bridge"
    }

    service {
      name    = "publish"
      task    = "publish"
      aliases = ["publish"]
    }

    task "migrate" {
      driver = "docker"

      lifecycle {
        hook = "prestart" # runs to completion before the other tasks start, in each allocation
      }

      config {
        image   = "registry.local/thumbnails:3.1"
        command = "thumbnails"
        args    = ["migrate"]
        init    = true
      }

      env {
        BROKER_URL = "amqp://guest:guest@broker:5672/"
        WORKERS    = "4"
      }

      resources {
        memory = "512MiB" # a default, because Compose sets no limit
      }

      logs {
        max_files     = 3
        max_file_size = 20
      }
    }

    task "publish" {
      driver = "docker"

      config {
        image   = "registry.local/thumbnails:3.1"
        command = "thumbnails"
        args    = ["work", "--queue", "publish"]
        init    = true
      }

      env {
        BROKER_URL = "amqp://guest:guest@broker:5672/"
        WORKERS    = "4"
      }

      restart {
        attempts = 5
      }

      resources {
        memory = "512MiB" # a default, because Compose sets no limit
      }

      logs {
        max_files     = 3
        max_file_size = 20
      }
    }
  }

  group "resize" {
    count = 4

    depends_on {
      group     = "publish"
      condition = "healthy"
    }

    constraint {
      attribute = "${meta.disk}"
      value     = "ssd"
    }

    constraint {
      distinct_property = "${node.unique.id}"
      value             = "2"
    }

    spread {
      attribute = "${meta.rack}"
    }

    network {
      mode = "bridge"
    }

    service {
      name    = "resize"
      aliases = ["resize"]
    }

    task "resize" {
      driver      = "docker"
      kill_signal = "SIGINT"

      config {
        image             = "registry.local/thumbnails:3.1"
        command           = "thumbnails"
        args              = ["work", "--queue", "resize"]
        init              = true
        memory_hard_limit = 1024
      }

      env {
        BROKER_URL = "amqp://guest:guest@broker:5672/"
        WORKERS    = "4"
      }

      restart {
        attempts = 3
        delay    = "5s"
        interval = "2m"
      }

      resources {
        cpu    = "1000m"
        memory = "512MiB"
      }

      logs {
        max_files     = 3
        max_file_size = 20
      }
    }
  }
}
