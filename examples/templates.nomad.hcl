# A web server with files that its node renders: what only the node knows, such as ports and names, goes into its
# configuration before it starts. The program is examples/hello, see web.nomad.hcl:
#
#   drover job run -var image=file:///srv/hello.tar templates.nomad.hcl
#   drover alloc fs cat <allocation> server/local/site.json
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

      # Each line is a variable of the task's environment. toJSON quotes values of any kind. When the node's meta
      # changes, the task starts over with the new values.
      template {
        destination = "secrets/server.env"
        env         = true
        data        = <<-EOT
          HELLO_ADDR    = ":{{ env "NOMAD_PORT_http" }}"
          HELLO_NODE    = {{ env "node.unique.name" | toJSON }}
          HELLO_VERSION = {{ envOrDefault "meta.release" "rendered" | toJSON }}
        EOT
      }

      # A file that only the task's user may read. The program would look at it again by itself, so a change needs no
      # restart. For a signal: change_mode = "signal" and change_signal = "SIGHUP".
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
