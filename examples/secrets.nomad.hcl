# A web server that reads its password from a cluster variable, so that the job file contains no secret. If the variable
# does not exist yet, the task waits for it.
# Requires the image hello:1 (see README.md). Without --var image, it runs /usr/local/bin/hello as a native process.
#
#   head -c 18 /dev/urandom | base64 | drover var put app/db user=bob password=-
#   drover job run --var image=hello:1 secrets.nomad.hcl
#
# Changing the variable restarts the tasks with the new value, one at a time:
#
#   head -c 18 /dev/urandom | base64 | drover var put app/db user=bob password=-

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

      # The secrets directory is in memory, so the rendered file is not written to disk.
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
