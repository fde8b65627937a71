# Templates: the node renders configuration files and environment variables before the task starts, with values that are
# known only after placement, such as ports and the node's name.
# Requires the image hello:1 (see README.md). Without --var image, it runs /usr/local/bin/hello as a native process.
#
#   drover job run --var image=hello:1 templates.nomad.hcl
#   drover alloc fs cat templates server/local/site.json

variable "image" {
  type    = string
  default = ""
}

variable "program" {
  type    = string
  default = "/usr/local/bin/hello"
}

job "templates" {
  group "web" {
    network {
      port "http" {}
    }

    task "server" {
      driver = var.image == "" ? "exec" : "docker"

      config {
        image   = var.image == "" ? null : var.image
        command = var.image == "" ? var.program : null
      }

      # With env = true, each line sets an environment variable. toJSON quotes any value safely. When the node's
      # metadata changes, the task is restarted with the new values.
      template {
        destination = "secrets/server.env"
        env         = true
        data        = <<-EOT
          HELLO_ADDR    = ":{{ env "NOMAD_PORT_http" }}"
          HELLO_NODE    = {{ env "node.unique.name" | toJSON }}
          HELLO_VERSION = {{ envOrDefault "meta.release" "rendered" | toJSON }}
        EOT
      }

      # A file that only the task's user can read. "noop" suits a program that reloads the file automatically. To send
      # a signal instead, set change_mode = "signal" and change_signal = "SIGHUP".
      template {
        destination = "local/site.json"
        perms       = "0600"
        change_mode = "noop"
        data        = <<-EOT
          {
            "listen": "{{ env "NOMAD_ADDR_http" }}",
            "workers": {{ env "attr.cpu.numcores" | parseInt | multiply 2 }},
            "paths": [{{ range $i, $name := "a,b,c" | split "," }}{{ if $i }}, {{ end }}"/{{ $name }}"{{ end }}]
          }
        EOT
      }

      resources {
        cpu    = 50
        memory = "48MiB"
      }
    }
  }
}
