# A canary release: a new version receives 5% of the requests until you promote it.
# Requires the image hello:1 (see README.md).
#
#   drover job run canary.nomad.hcl
#   drover job run --var version=2 canary.nomad.hcl
#
# About one response in twenty now reports version 2. After the promotion, all of them do:
#
#   for i in $(seq 100); do curl -s -H 'Host: canary.example.com' http://<node address>/; done | grep -c '"Version":"2"'
#   drover job promote canary

variable "image" {
  type    = string
  default = "hello:1"
}

variable "version" {
  type    = string
  default = "1"
}

job "canary" {
  group "web" {
    count = 2
    update {
      canary           = 1
      min_healthy_time = "1s"
    }
    network {
      port "http" {
        to = 8080
      }
    }
    service {
      name = "canary"
      port = "http"
      ingress {
        hosts  = ["canary.example.com"]
        canary = 5
      }
    }
    task "hello" {
      driver = "docker"
      config {
        image = var.image
        ports = ["http"]
      }
      env {
        HELLO_ADDR    = ":8080"
        HELLO_VERSION = var.version
      }
    }
  }
}
