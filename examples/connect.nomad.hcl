# A job written for Consul Connect: a dashboard reaches its API through an upstream on localhost. Drover forwards the
# connections in the kernel, without sidecar proxies or mutual TLS. The hello program plays both roles.
# Requires the image hello:1 (see README.md).
#
#   drover job run connect.nomad.hcl
#   drover service info count-dashboard
#   curl http://<service address>:9002/   # on a node; the response includes the API's response

variable "image" {
  type    = string
  default = "hello:1"
}

job "countdash" {
  group "api" {
    network {
      mode = "bridge"
    }
    service {
      name = "count-api"
      port = "9001"
      connect {
        sidecar_service {}
      }
    }
    task "api" {
      driver = "docker"
      config {
        image = var.image
      }
      env {
        HELLO_ADDR = ":9001"
      }
      resources {
        cpu    = 50
        memory = "48MiB"
      }
    }
  }

  group "dashboard" {
    network {
      mode = "bridge"
      port "http" {
        to = 9002
      }
    }
    service {
      name = "count-dashboard"
      port = "http"
      connect {
        sidecar_service {
          proxy {
            upstreams {
              destination_name = "count-api"
              local_bind_port  = 8080
            }
          }
        }
      }
    }
    task "dashboard" {
      driver = "docker"
      config {
        image = var.image
      }
      env {
        HELLO_ADDR = ":9002"
        HELLO_ASK  = "${NOMAD_UPSTREAM_ADDR_count_api}" # 127.0.0.1:8080
      }
      resources {
        cpu    = 50
        memory = "48MiB"
      }
    }
  }
}
