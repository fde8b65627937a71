# Converted from compose.yml by `drover convert`.

variable "db_password" {
  type      = string
  sensitive = true
}

job "shop" {
  group "shop" {
    update {
      max_parallel     = 1
      min_healthy_time = "10s"
      auto_revert      = true
      max_surge        = 1
    }

    network {
      mode = "bridge"

      port "http" {
        static = 8080
      }
    }

    service {
      name    = "web"
      port    = "http"
      task    = "web"
      aliases = ["web"]

      check {
        type                     = "http"
        path                     = "/health"
        interval                 = "10s"
        timeout                  = "2s"
        failures_before_critical = 3
      }
    }

    service {
      name    = "db"
      port    = "5432"
      task    = "db"
      aliases = ["db"]

      check {
        type                     = "script"
        command                  = "/bin/sh"
        args                     = ["-c", "pg_isready -U $POSTGRES_USER"]
        interval                 = "5s"
        timeout                  = "3s"
        failures_before_critical = 5
      }
    }

    service {
      name    = "cache"
      task    = "cache"
      aliases = ["cache"]
    }

    task "web" {
      driver = "docker"

      config {
        image       = "shop-web:1"
        extra_hosts = ["cache:127.0.0.1", "db:127.0.0.1"]
      }

      env {
        CACHE_HOST   = "cache"
        DATABASE_URL = "postgres://shop:${var.db_password}@db:5432/shop"
        LOG_LEVEL    = "info"
      }

      resources {
        cpu    = "500m"
        memory = "256MiB"
      }
    }

    task "db" {
      driver       = "docker"
      kill_timeout = "1m"

      lifecycle {
        hook    = "prestart" # the other tasks start once this one is healthy
        sidecar = true
      }

      config {
        image = "postgres:17"
        volumes = [
          "local/schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro",
          "secrets/db_password:/run/secrets/db_password:ro",
          "shop_data:/var/lib/postgresql/data",
        ]
        shm_size = "256MiB"
      }

      env {
        POSTGRES_DB            = "shop"
        POSTGRES_PASSWORD_FILE = "/run/secrets/db_password"
        POSTGRES_USER          = "shop"
      }

      template {
        destination = "local/schema.sql"
        data        = file("schema.sql")
      }

      template {
        destination = "secrets/db_password"
        data        = var.db_password
      }

      resources {
        memory = "512MiB" # a default, because Compose sets no limit
      }
    }

    task "cache" {
      driver = "docker"

      lifecycle {
        hook    = "prestart" # the other tasks start once this one is healthy
        sidecar = true
      }

      config {
        image   = "redis:8"
        command = "redis-server"
        args    = ["--maxmemory", "100mb", "--save", ""]
        sysctl = {
          "net.core.somaxconn" = "1024"
        }

        mount {
          type   = "tmpfs"
          target = "/data"

          tmpfs_options {
            size = "128MiB"
          }
        }
      }

      resources {
        memory = "512MiB" # a default, because Compose sets no limit
      }
    }
  }
}
