variable "domain" {
  type = string
}

job "shop" {
  datacenters = ["home"]

  group "shop" {
    network {
      port "http" {}
    }
    volume "uploads" {
      type   = "host"
      source = "uploads"
    }
    service {
      name = "shop"
      port = "http"
      tags = [
        "traefik.enable=true",
        "traefik.http.routers.shop.rule=Host(`shop.${var.domain}`)",
        "traefik.http.routers.shop.entrypoints=internal",
        "traefik.http.routers.shop.middlewares=sso@file",
      ]
    }
    task "shop" {
      driver = "fake"
      template {
        destination = "secrets/db"
        data        = "{{ with nomadVar \"shop/db\" }}{{ .user }}:{{ .password }}{{ end }}"
      }
    }
  }
}
