# Routing by host name: the reverse proxy on every node forwards requests for shop.example.com to this service.
# Requires the image hello:1 (see README.md).
#
#   drover job run ingress.nomad.hcl
#   drover ingress test shop.example.com   # shows the matching route and its backends
#   curl -H 'Host: shop.example.com' http://<node address>/

variable "image" {
  type    = string
  default = "hello:1"
}

job "site" {
  group "web" {
    count = 2
    network {
      # This also publishes a port on the node, where the rules of the route do not apply.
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
