# A web server that finds its database and its cache by their names, db and cache, wherever they run. The program is
# examples/hello, which stands for all three: build its image, and say where it is.
#
#   drover job run -var image=file:///srv/hello.tar shop.nomad.hcl
#   drover service list
#   drover service info shop    # where to ask it: it answers with what the others told it
#
# For a file:// image, the nodes need drivers { containerd { allow_files = ["/srv"] } }.

variable "image" {
  type    = string
  default = "file:///srv/hello.tar"
}

job "shop" {
  group "db" {
    network {
      mode       = "bridge" # an address of its own, so any port is free
      allow_from = ["shop"] # nobody but allocations of this service reaches the database
      port "db" {
        to = 5432
      }
    }
    service {
      name = "db"
      port = "db"
      check {
        type     = "tcp" # nobody is sent to a database that does not answer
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
      port "http" { # also open at a port of its node, for everybody outside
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
        HELLO_ASK  = "db:5432 cache:6379" # the port behind a service's name is the one that its program listens on
      }
      resources {
        cpu    = 50
        memory = "48MiB"
      }
    }
  }
}
