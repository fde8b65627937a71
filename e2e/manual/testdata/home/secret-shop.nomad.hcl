job "shop" {
  group "shop" {
    update {
      min_healthy_time = "0s"
    }
    network {
      mode = "bridge"
    }
    service {
      name = "shop"
      port = "8080"
      ingress {
        hosts = ["shop.example.com"]
        tls   = "auto"
      }
    }
    task "shop" {
      driver = "docker"
      config {
        image = "shop:1"
      }
      secret "key" {
        path = "shop/key"
      }
      env {
        HELLO_VERSION = "${secret.key.value}"
      }
      resources {
        cpu    = 20
        memory = 48
      }
    }
  }
}
