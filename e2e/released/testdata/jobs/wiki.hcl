# A service that scales to zero and has a route. No node matches its constraint, so its image need not exist.
variable "group" {
  default = "wiki"
}

job "wiki" {
  constraint {
    attribute = "${node.class}"
    value     = "none"
  }

  dynamic "group" {
    for_each = [var.group]
    labels   = [group.value]

    content {
      scaling {
        min = 0
        max = 3

        policy {
          requests = 50
        }
      }

      service {
        name = "wiki"
        port = "8080"

        ingress {
          hosts = ["wiki.example.com"]
        }
      }

      task "wiki" {
        driver = "docker"

        config {
          image = "file:///srv/wiki.tar"
        }
      }
    }
  }
}
