# A task whose binary the node downloads and verifies before starting it. Build bin/hello (see README.md), pack it under
# the name of your nodes' CPU architecture (amd64 or arm64), and write a checksum file:
#
#   tar -C ../bin -czf hello-amd64.tar.gz hello
#   sha256sum hello-*.tar.gz > SHA256SUMS
#
# Put both files on a web server that the nodes can reach, and pass the URL of their directory:
#
#   drover job run --var releases=<url> artifact.nomad.hcl
#   drover alloc logs artifact

variable "releases" {
  type        = string
  default     = "https://releases.example.org"
  description = "URL of the directory that contains the archives"
}

job "artifact" {
  group "web" {
    network {
      port "http" {}
    }

    task "server" {
      driver = "exec"

      artifact {
        source = "${var.releases}/hello-${attr.cpu.arch}.tar.gz" # unpacked into local/

        options {
          checksum = "file:${var.releases}/SHA256SUMS" # or "sha256:…"
        }
      }

      # A single file, saved under another name. For a private server, add headers { Authorization = "Bearer …" }
      artifact {
        source      = "${var.releases}/SHA256SUMS"
        destination = "local/about/versions.txt"
        mode        = "file"
      }

      config {
        command = "${NOMAD_TASK_DIR}/hello"
      }

      resources {
        cpu    = 50
        memory = "48MiB"
      }
    }
  }
}
