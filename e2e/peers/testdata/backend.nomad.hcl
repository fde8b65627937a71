variable "traefik" { type = string }
variable "name" { type = string }

# A web server that responds to /ping.
job "backend" {
  group "app" {
    network {
      mode = "host"
      port "http" {}
    }
    update { min_healthy_time = "1s" }
    service {
      name     = var.name
      provider = "nomad"
      port     = "http"
      tags = [
        "nomad.enable=true",
        "nomad.http.routers.${var.name}.rule=Host(`${var.name}.nomad.test`)",
        "catalog.enable=true",
        "catalog.http.routers.${var.name}.rule=Host(`${var.name}.catalog.test`)",
      ]
    }
    task "server" {
      driver = "raw_exec"
      config {
        command = var.traefik
        args = ["--global.checkNewVersion=false", "--global.sendAnonymousUsage=false", "--ping",
        "--entryPoints.traefik.address=:${NOMAD_PORT_http}"]
      }
      resources {
        cpu    = 20
        memory = 256
      }
    }
  }
}
