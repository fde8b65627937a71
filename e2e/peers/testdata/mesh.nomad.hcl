# Nomad adds a sidecar task, a port, identities and constraints to this job.
job "mesh" {
  group "api" {
    network {
      mode = "bridge"
    }
    service {
      name = "api"
      port = "8080"
      connect {
        sidecar_service {}
      }
    }
    task "main" {
      driver = "docker"
      config {
        image = "api:1"
      }
      template {
        data          = "{{ key \"api/greeting\" }}"
        destination   = "local/greeting"
        change_mode   = "signal"
        change_signal = "SIGHUP"
      }
    }
  }
}
