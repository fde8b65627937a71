# Service discovery and network policy: a web server reaches its database and cache by the DNS names db and cache, on
# whichever nodes they run. The hello program plays all three roles. Requires the image hello:1 (see README.md).
#
#   drover job run shop.nomad.hcl
#   drover service list
#   drover service info shop
#   curl http://<service address>/   # on a node; the response includes the responses of db and cache

variable "image" {
  type    = string
  default = "hello:1"
}

job "shop" {
  group "db" {
    network {
      mode       = "bridge" # the allocation gets its own IP address, so ports cannot conflict
      allow_from = ["shop"] # only allocations of the service "shop" can connect
      port "db" {
        to = 5432
      }
    }
    service {
      name = "db"
      port = "db"
      check {
        type     = "tcp" # the database receives traffic only while this check passes
        interval = "5s"
        timeout  = "2s"
      }
    }
    task "db" {
      driver = "docker"
      config {
        image = var.image
      }
      env {
        HELLO_ADDR = ":5432"
      }
      resources {
        cpu    = 50
        memory = "48MiB"
      }
    }
  }

  group "cache" {
    network {
      mode = "bridge"
      port "cache" {
        to = 6379
      }
    }
    service {
      name = "cache"
      port = "cache"
    }
    task "cache" {
      driver = "docker"
      config {
        image = var.image
      }
      env {
        HELLO_ADDR = ":6379"
      }
      resources {
        cpu    = 50
        memory = "48MiB"
      }
    }
  }

  group "web" {
    network {
      mode = "bridge"
      port "http" { # also published on a dynamic port of the node, for external clients
        to = 80
      }
    }
    service {
      name = "shop"
      port = "http"
    }
    task "web" {
      driver = "docker"
      config {
        image = var.image
      }
      env {
        HELLO_ADDR = ":80"
        HELLO_ASK  = "db:5432 cache:6379" # with a service name, use the port that the program listens on
      }
      resources {
        cpu    = 50
        memory = "48MiB"
      }
    }
  }
}
