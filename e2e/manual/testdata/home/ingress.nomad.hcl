variable "hello" {
  type = string
}

job "shop" {
  group "shop" {
    update {
      min_healthy_time = "0s"
    }
    network {
      port "http" {}
    }
    service {
      name = "shop"
      port = "http"
      ingress {
        hosts = ["shop.example.com"]
      }
    }
    task "shop" {
      driver = "exec"
      config {
        command = var.hello
      }
      resources {
        cpu    = 20
        memory = 48
      }
    }
  }
}
