# A service on every node that needs 8 seconds to save its data, with a sidecar.
job "db" {
  type = "system"

  group "db" {
    shutdown_delay = "5s"

    network {
      mode = "bridge"
      port "http" { to = 8080 }
    }

    service {
      name = "db"
      port = "http"
      check {
        type     = "tcp"
        interval = "10s"
        timeout  = "5s"
      }
    }

    task "main" {
      driver       = "docker"
      kill_signal  = "SIGINT"
      kill_timeout = "30s"
      config {
        image = "probe:1"
        args  = ["save", "8s"]
      }
      env {
        SERVE = "1"
      }
    }

    task "sidecar" {
      driver       = "docker"
      kill_timeout = "30s"
      lifecycle {
        hook    = "prestart"
        sidecar = true
      }
      config {
        image = "probe:1"
        args  = ["save", "1s"]
      }
    }
  }
}
