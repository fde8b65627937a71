# Autoscaling: the service runs one allocation for every 4 requests per second, and at most 6. It grows within about 10
# seconds, and shrinks 30 seconds after the load ends.
# Requires the image hello:1 (see README.md).
#
#   drover job run autoscale.nomad.hcl
#   for i in $(seq 250); do curl -s -o /dev/null -H 'Host: search.example.com' http://<node address>/; sleep 0.05; done
#   drover job status search               # shows the count, the load and the target
#   drover job scaling-events search

variable "image" {
  type    = string
  default = "hello:1"
}

job "search" {
  group "web" {
    scaling {
      min = 1
      max = 6
      policy {
        requests = 4
        cooldown = "30s"
      }
    }
    update {
      min_healthy_time = "2s"
    }
    network {
      port "http" {
        to = 8080
      }
    }
    service {
      name = "search"
      port = "http"
      ingress {
        hosts = ["search.example.com"]
      }
      check {
        type     = "http"
        path     = "/"
        interval = "2s"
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
      resources {
        cpu    = 50
        memory = 64
      }
    }
  }
}
