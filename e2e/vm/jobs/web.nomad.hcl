# A service on m2, which m1 reaches over the pod network.
job "web" {
  constraint {
    attribute = "${node.unique.name}"
    value     = "m2"
  }

  group "web" {
    network {
      mode = "bridge"
      port "http" { to = 8080 }
    }

    service {
      name = "web"
      port = "http"
    }

    task "web" {
      driver = "docker"
      config {
        image = "probe:1"
      }
      resources {
        cpu    = 100
        memory = 64
      }
    }
  }
}
