# Converted from compose.yml by `drover convert`.

variable "db_password" {
  type      = string
  sensitive = true
}

job "shop" {
  group "shop" {
    update {
      min_healthy_time = "10s"
      max_parallel     = 1
      auto_revert      = true
    }

    ephemeral_disk {
      size = 0 # neither reserved nor limited
    }

    network {
      mode       = "bridge"
      docker_dns = true

      port "http" {
        static   = 8080
        protocol = "tcp"
      }
    }

    volume "shop_data" {
      source = "shop_data"
      create = true
    }

    service {
      name    = "web"
      port    = "http"
      task    = "web"
      aliases = ["web"]
      meta = {
        "drover.network.shop_default" = "web"
      }
    }

    service {
      name    = "db"
      port    = "5432"
      task    = "db"
      aliases = ["db"]
      meta = {
        "drover.network.shop_default" = "db"
      }
    }

    service {
      name    = "cache"
      task    = "cache"
      aliases = ["cache"]
      meta = {
        "drover.network.shop_default" = "cache"
      }
    }

    task "web" {
      driver       = "docker"
      kill_timeout = "10s"
      expand_env   = false

      config {
        image             = "shop-web:1"
        docker_defaults   = true
        mount_task_dirs   = false
        security_opt      = ["no-new-privileges=false"]
        memory_hard_limit = 256
        cpu_cfs_quota     = 50000 # cpus: 0.5
      }

      env {
        CACHE_HOST   = "cache"
        DATABASE_URL = "postgres://shop:${var.db_password}@db:5432/shop"
        LOG_LEVEL    = "info"
      }

      restart {
        mode     = "delay"
        attempts = 5
        interval = "30s"
        delay    = "1s"
      }

      probe "readiness" {
        type              = "script"
        command           = "curl"
        args              = ["-fsS", "http://localhost:8080/health"]
        interval          = "10s"
        timeout           = "2s"
        failure_threshold = 3
      }

      resources {
        cpu    = 1
        memory = "10MiB"
      }
    }

    task "db" {
      driver       = "docker"
      kill_timeout = "1m"
      expand_env   = false

      lifecycle {
        hook    = "prestart" # the other tasks start after this one
        after   = "cache"
        sidecar = true
      }

      config {
        image = "postgres:17"
        volumes = [
          "secrets/db_password:/run/secrets/db_password:ro",
          "local/schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro",
        ]
        docker_defaults   = true
        mount_task_dirs   = false
        security_opt      = ["no-new-privileges=false"]
        memory_hard_limit = -1 # no limit
        shm_size          = "256MiB"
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

      volume_mount {
        volume          = "shop_data"
        destination     = "/var/lib/postgresql/data"
        copy_from_image = true
      }

      restart {
        mode     = "delay"
        attempts = 5
        interval = "30s"
        delay    = "1s"
      }

      probe "startup" {
        type              = "script"
        command           = "/bin/sh"
        args              = ["-c", "pg_isready -U $POSTGRES_USER"]
        interval          = "5s"
        timeout           = "3s"
        failure_threshold = 1000000
        start_period      = "20s"
      }

      probe "readiness" {
        type              = "script"
        command           = "/bin/sh"
        args              = ["-c", "pg_isready -U $POSTGRES_USER"]
        interval          = "5s"
        timeout           = "3s"
        failure_threshold = 5
        start_period      = "20s"
      }

      resources {
        cpu    = 1
        memory = "10MiB"
      }
    }

    task "cache" {
      driver       = "docker"
      kill_timeout = "10s"
      expand_env   = false

      lifecycle {
        hook    = "prestart" # the other tasks start after this one
        sidecar = true
      }

      config {
        image                = "redis:8"
        command              = "redis-server"
        args                 = ["--maxmemory", "100mb", "--save", ""]
        docker_defaults      = true
        healthcheck_inherit  = ["interval", "timeout", "retries"]
        healthcheck_optional = true
        mount_task_dirs      = false
        security_opt         = ["no-new-privileges=false"]
        memory_hard_limit    = -1 # no limit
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

      restart {
        mode     = "delay"
        attempts = 5
        interval = "30s"
        delay    = "1s"
      }

      probe "readiness" {
        type              = "script"
        from_image        = true
        interval          = "30s"
        timeout           = "30s"
        failure_threshold = 3
      }

      resources {
        cpu    = 1
        memory = "10MiB"
      }
    }
  }
}
