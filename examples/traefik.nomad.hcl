# Routing with Traefik tags. The built-in reverse proxy reads the tags, so you do not need to run Traefik.
# Requires the image hello:1 (see README.md).
#
#   drover job run traefik.nomad.hcl
#   curl -H 'Host: whoami.example.com' http://<node address>/whoami

variable "image" {
  type    = string
  default = "hello:1"
}

job "whoami" {
  group "web" {
    network {
      # This also publishes a port on the node, where the rules of the route do not apply.
      port "http" {
        to = 8080
      }
    }
    service {
      name = "whoami"
      port = "http"
      tags = [
        "traefik.enable=true",
        "traefik.http.routers.whoami.rule=Host(`whoami.example.com`) && PathPrefix(`/whoami`)",
        "traefik.http.routers.whoami.entrypoints=web",
        "traefik.http.routers.whoami.middlewares=whoami-strip@nomad",
        "traefik.http.middlewares.whoami-strip.stripprefix.prefixes=/whoami",
      ]
    }
    task "hello" {
      driver = "docker"
      config {
        image = var.image
        ports = ["http"]
      }
      env {
        HELLO_ADDR = ":8080"
      }
    }
  }
}
