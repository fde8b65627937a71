# A site that says by Traefik's tags how it is reached. There is no Traefik: every node reads the tags. The program is
# examples/hello: build its image, and say where it is.
#
#   drover job run -var image=file:///srv/hello.tar traefik.nomad.hcl
#   curl -H 'Host: whoami.example.com' http://NODE/whoami
#
# For a file:// image, the nodes need drivers { containerd { allow_files = ["/srv"] } }.

variable "image" {
  type    = string
  default = "file:///srv/hello.tar"
}

job "whoami" {
  group "web" {
    network {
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
