# A site by its host name: every node answers for it at ports 80 and 443. The program is examples/hello: build its image,
# and say where it is. `drover ingress test shop.example.com` says who would answer.
#
#   drover job run -var image=file:///srv/hello.tar ingress.nomad.hcl
#   curl -H 'Host: shop.example.com' http://NODE/
#
# For a file:// image, the nodes need drivers { containerd { allow_files = ["/srv"] } }.

variable "image" {
  type    = string
  default = "file:///srv/hello.tar"
}

job "site" {
  group "web" {
    count = 2
    network {
      port "http" {
        to = 8080
      }
    }
    service {
      name = "site"
      port = "http"
      ingress {
        hosts = ["shop.example.com"]
      }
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
