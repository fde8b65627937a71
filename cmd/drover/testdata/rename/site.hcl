variable "job" { default = "old" }
variable "group" { default = "app" }
variable "canary" { default = 0 }
variable "port" { default = 8080 }
variable "datacenter" { default = "*" }

job "site" {
  id          = var.job
  datacenters = [var.datacenter]

  dynamic "group" {
    for_each = [var.group]
    labels   = [group.value]

    content {
      update {
        min_healthy_time = "0s"
        canary           = var.canary
      }

      network {
        port "http" { static = var.port }
      }

      service {
        name = "site"
        port = "http"
        ingress { hosts = ["site.test"] }
      }

      task "t" {
        driver = "fake"
        config {}
      }
    }
  }
}
