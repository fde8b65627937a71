# Converted from compose.yml by `drover convert`.

job "monitoring" {
  group "prometheus" {
    update {
      max_surge = 0
    }

    ephemeral_disk {
      size = 0 # neither reserved nor limited
    }

    network {
      mode       = "bridge"
      docker_dns = true

      port "prometheus" {
        static   = 9090
        protocol = "tcp"
      }
    }

    volume "monitoring_prometheus" {
      source = "monitoring_prometheus"
      create = true
    }

    service {
      name    = "prometheus"
      port    = "prometheus"
      aliases = ["prometheus"]
      meta = {
        "drover.network.monitoring_default" = "prometheus"
      }
    }

    task "prometheus" {
      driver       = "docker"
      kill_timeout = "10s"
      expand_env   = false

      config {
        image                = "prom/prometheus:v3.5.0"
        command              = "--config.file=/etc/prometheus/prometheus.yml"
        args                 = ["--storage.tsdb.retention.time=30d"]
        volumes              = ["local/prometheus.yml:/etc/prometheus/prometheus.yml:ro"]
        extra_hosts          = ["host.docker.internal:${attr.unique.network.ip-address}"]
        docker_defaults      = true
        healthcheck_inherit  = ["interval", "timeout", "retries"]
        healthcheck_optional = true
        mount_task_dirs      = false
        security_opt         = ["no-new-privileges=false"]
        memory_hard_limit    = -1 # no limit
      }

      template {
        destination = "local/prometheus.yml"
        data        = file("prometheus.yml")
      }

      volume_mount {
        volume          = "monitoring_prometheus"
        destination     = "/prometheus"
        copy_from_image = true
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

  group "grafana" {
    update {
      max_surge = 0
    }

    ephemeral_disk {
      size = 0 # neither reserved nor limited
    }

    network {
      mode       = "bridge"
      docker_dns = true

      port "http" {
        static   = 3000
        protocol = "tcp"
      }
    }

    volume "monitoring/grafana/datasources" {
      source         = "monitoring/grafana/datasources"
      create         = true
      origin         = "monitoring:./grafana/datasources"
      former_sources = ["monitoring_grafana", "monitoring_grafana-datasources"]
    }

    volume "monitoring_grafana" {
      source = "monitoring_grafana"
      create = true
    }

    service {
      name    = "grafana"
      aliases = ["grafana"]
      tags = [
        "traefik.enable=true",
        "traefik.http.routers.grafana.rule=Host(`grafana.example.com`)",
      ]
      meta = {
        "drover.network.monitoring_default" = "grafana"
        team                                = "operations"
      }
    }

    task "grafana" {
      driver       = "docker"
      user         = "472"
      kill_timeout = "10s"
      expand_env   = false

      config {
        image             = "grafana/grafana:12.1.0"
        docker_defaults   = true
        mount_task_dirs   = false
        security_opt      = ["no-new-privileges=false"]
        memory_hard_limit = -1 # no limit
      }

      env {
        GF_SECURITY_ADMIN_PASSWORD = "admin"
        GF_USERS_ALLOW_SIGN_UP     = "false"
      }

      dynamic "template" {
        for_each = fileset("grafana/datasources", "**")

        content {
          data            = file("grafana/datasources/${template.value}")
          destination     = "local/datasources/${template.value}"
          left_delimiter  = "[[" # the file contains {{
          right_delimiter = "]]"
        }
      }

      volume_mount {
        volume          = "monitoring/grafana/datasources"
        destination     = "/etc/grafana/provisioning/datasources"
        copy_from       = "local/datasources"
        copy_from_image = false
      }

      volume_mount {
        volume          = "monitoring_grafana"
        destination     = "/var/lib/grafana"
        copy_from_image = true
      }

      restart {
        mode     = "delay"
        attempts = 5
        interval = "30s"
        delay    = "1s"
      }

      probe "readiness" {
        type              = "script"
        command           = "/bin/sh"
        args              = ["-c", "wget -q --spider http://localhost:3000/api/health || exit 1"]
        interval          = "15s"
        timeout           = "5s"
        failure_threshold = 3
      }

      resources {
        cpu    = 1
        memory = "10MiB"
      }
    }
  }
}
