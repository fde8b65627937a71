# A Docker-style port mapping without a network mode: the node's port forwards to port 80 of the container.
variable "image" {}

job "demo" {
  group "g" {
    network {
      port "http" { to = 80 }
    }
    task "t" {
      driver = "docker"
      config {
        image = var.image
        ports = ["http"]
      }
      env {
        HELLO_ADDR = ":80"
        HELLO_NODE = "${node.unique.name}"
      }
    }
  }
}
