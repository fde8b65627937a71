# InfluxDB behind the ingress at http://influxdb.example.test, with the user "admin" and the database "metrics". It
# never runs as root.
#
#   drover var put nomad/jobs/influxdb password="$PASSWORD"
#   drover job run influxdb.nomad.hcl

job "influxdb" {
  group "influxdb" {
    volume "data" {
      source   = "influxdb"
      capacity = "1GiB"
    }

    network {
      mode = "bridge"
    }

    service {
      name = "influxdb"
      port = "8086"

      ingress {
        hosts = ["influxdb.example.test"]
      }

      check {
        type     = "http"
        path     = "/ping"
        interval = "5s"
        timeout  = "2s"
      }
    }

    task "influxdb" {
      driver = "docker"
      user   = "influxdb"

      config {
        image = "influxdb:1.8"
      }

      secret "admin" {
        path = "nomad/jobs/influxdb"
      }

      env {
        INFLUXDB_DB                 = "metrics"
        INFLUXDB_ADMIN_USER         = "admin"
        INFLUXDB_ADMIN_PASSWORD     = "${secret.admin.password}"
        INFLUXDB_HTTP_AUTH_ENABLED  = "true"
        INFLUXDB_REPORTING_DISABLED = "true"
      }

      volume_mount {
        volume      = "data"
        destination = "/var/lib/influxdb"
      }

      resources {
        memory = "512MiB"
      }
    }
  }
}
