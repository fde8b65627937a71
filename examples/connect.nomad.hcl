# A dashboard that calls its API at its own localhost, as job files for Consul's service mesh have it. There are no
# sidecars here: the kernel leads to the service. The program is examples/hello, which stands for both: build its image,
# and say where it is.
#
#   drover job run -var image=file:///srv/hello.tar connect.nomad.hcl
#
# For a file:// image, the nodes need drivers { containerd { allow_files = ["/srv"] } }.

variable "image" {
  type    = string
  default = "file:///srv/hello.tar"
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
