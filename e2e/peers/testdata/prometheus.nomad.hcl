variable "prometheus" { type = string }

job "prometheus" {
  namespace = "monitoring"
  group "app" {
    update { min_healthy_time = "1s" }
    network {
      mode = "bridge"
      port "http" {
        static = 9090
        to     = 9090
      }
    }
    service {
      name = "prometheus"
      port = "http"
    }
    task "main" {
      driver = "exec"
      config {
        command = var.prometheus
        args    = ["--config.file=local/prometheus.yml", "--storage.tsdb.path=local/data"]
      }
      template {
        destination = "local/prometheus.yml"
        data        = <<-EOT
          scrape_configs:
            - job_name: consul
              scrape_interval: 1h
              consul_sd_configs:
                - server: consul.service.consul:8500
                  refresh_interval: 1s
              # Without this label, the services nomad and nomad-client of one node would be the same target.
              relabel_configs:
                - source_labels: [__meta_consul_service]
                  target_label: service
        EOT
      }
      resources {
        cpu    = 100
        memory = 256
      }
    }
  }
}
