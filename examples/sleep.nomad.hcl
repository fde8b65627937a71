# Scale to zero: the service stops after a minute without requests, and the next request starts it again.
# Requires the image hello:1 (see README.md).
#
#   drover job run sleep.nomad.hcl
#   drover job status nap                  # after a minute, the status is "sleeping"
#   curl -H 'Host: nap.example.com' http://<node address>/
#   drover job scaling-events nap

variable "image" {
  type    = string
  default = "hello:1"
}

variable "idle" {
  type    = string
  default = "1m"
}

job "nap" {
  group "web" {
    scaling {
      min = 0
      max = 3
      policy {
        requests = 50
        idle     = var.idle
      }
    }
    network {
      port "http" {
        to = 8080
      }
    }
    service {
      name = "nap"
      port = "http"
      ingress {
        hosts = ["nap.example.com"]
      }
      check {
        type     = "http"
        path     = "/"
        interval = "10s"
        timeout  = "2s"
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
