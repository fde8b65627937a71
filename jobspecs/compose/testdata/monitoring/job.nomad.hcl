# Converted from compose.yml by `drover convert`.

job "monitoring" {
  group "prometheus" {
    network {
      mode = "bridge"

      port "prometheus" {
        static = 9090
      }
    }

    service {
      name    = "prometheus"
      port    = "prometheus"
      aliases = ["prometheus"]
    }

    task "prometheus" {
      driver = "docker"

      config {
        image   = "prom/prometheus:v3.5.0"
        command = "--config.file=/etc/prometheus/prometheus.yml"
        args    = ["--storage.tsdb.retention.time=30d"]
        volumes = [
          "local/prometheus.yml:/etc/prometheus/prometheus.yml:ro",
          "monitoring_prometheus:/prometheus",
        ]
        extra_hosts = ["host.docker.internal:${attr.unique.network.ip-address}"]
      }

      template {
        destination = "local/prometheus.yml"
        data        = file("prometheus.yml")
      }

      resources {
        memory = "512MiB" # a default, because Compose sets no limit
      }
    }
  }

  group "grafana" {
    network {
      mode = "bridge"

      port "http" {
        static = 3000
      }
    }

    service {
      name    = "grafana"
      port    = "http"
      aliases = ["grafana"]
      tags = [
        "traefik.enable=true",
        "traefik.http.routers.grafana.rule=Host(`grafana.example.com`)",
      ]

      meta {
        team = "operations"
      }

      check {
        type     = "http"
        path     = "/api/health"
        interval = "15s"
        timeout  = "5s"
      }
    }

    task "grafana" {
      driver = "docker"
      user   = "472"

      config {
        image = "grafana/grafana:12.1.0"
        volumes = [
          "local/datasources:/etc/grafana/provisioning/datasources",
          "monitoring_grafana:/var/lib/grafana",
        ]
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

      resources {
        memory = "512MiB" # a default, because Compose sets no limit
      }
    }
  }
}
