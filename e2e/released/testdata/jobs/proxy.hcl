# A service whose template lists the instances of shop.
variable "hello" {}

job "proxy" {
  update {
    min_healthy_time = "1s"
  }

  group "proxy" {
    network {
      port "http" {}
    }

    service {
      name = "proxy"
      port = "http"

      check {
        type     = "tcp"
        interval = "2s"
        timeout  = "1s"
      }
    }

    task "proxy" {
      driver = "exec"

      config {
        command = var.hello
      }

      template {
        destination = "local/upstreams"
        data        = "{{ range nomadService \"shop\" }}{{ .Address }}:{{ .Port }}\n{{ end }}"
      }

      resources {
        cpu    = 20
        memory = 32
      }
    }
  }
}
