# A new version gets 5 % of the requests until somebody promotes it: change the version, run the job again, look, and then
# `drover job promote canary`. The program is examples/hello: build its image, and say where it is.
#
#   drover job run -var image=file:///srv/hello.tar canary.nomad.hcl
#   drover job run -var image=file:///srv/hello.tar -var version=2 --detach canary.nomad.hcl
#
# For a file:// image, the nodes need drivers { containerd { allow_files = ["/srv"] } }.

variable "image" {
  type    = string
  default = "file:///srv/hello.tar"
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
        HELLO_ADDR = ":8080"
        VERSION    = var.version
      }
    }
  }
}
