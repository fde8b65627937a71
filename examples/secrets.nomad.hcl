# A web server with a password that no job file says. Write it first: the task waits for it. The program is
# examples/hello, see web.nomad.hcl.
#
#   drover var put app/db user=bob password=@password.txt
#   drover job run -var image=file:///srv/hello.tar secrets.nomad.hcl
#   drover var put app/db user=bob password=@new.txt     # the tasks start over with it, one at a time
#
# For a file:// image, the nodes need drivers { containerd { allow_files = ["/srv"] } }.

variable "image" {
  type    = string
  default = ""
}

variable "program" {
  type    = string
  default = "/usr/local/bin/hello"
}

job "secrets" {
  group "web" {
    count = 2

    network {
      port "http" {}
    }

    task "server" {
      driver = var.image == "" ? "exec" : "docker"

      config {
        image   = var.image == "" ? null : var.image
        command = var.image == "" ? var.program : null
      }

      env {
        HELLO_ADDR = ":${NOMAD_PORT_http}"
      }

      # The directory is in the node's memory: no disk keeps the password.
      template {
        destination = "secrets/db.json"
        perms       = "0400"
        data        = <<-EOT
          {{ with nomadVar "app/db" }}{{ toJSON . }}{{ end }}
        EOT
      }

      resources {
        cpu    = 50
        memory = "48MiB"
      }
    }
  }
}
