# Converted from compose.yml by `drover convert`.

job "options" {
  group "main" {
    constraint {
      attribute = "${node.unique.name}"
      operator  = "!="
      value     = "old-1"
    }

    constraint {
      attribute = "${attr.cpu.arch}"
      value     = "amd64"
    }

    constraint {
      distinct_hosts = true
    }

    reschedule {
      attempts  = 0
      unlimited = false
    }

    network {
      mode = "bridge"

      port "dns" {
        static = 53
      }

      port "http" {
        static = 8000
        to     = 80
      }

      port "https" {
        to = 443
      }

      port "admin" {
        static = 9901
      }
    }

    volume "films" {
      type   = "nfs"
      source = "options_films"
    }

    volume "office" {
      type   = "smb"
      source = "options_office"
    }

    volume "disk" {
      type   = "host"
      source = "options_disk"
    }

    service {
      name    = "main"
      port    = "dns"
      aliases = ["main"]
    }

    task "main" {
      driver = "docker"

      config {
        image      = "registry.local/base:1"
        entrypoint = ["/entry", "--verbose"]
        args       = ["serve", "$${HOME}/site", "100%"]
        work_dir   = "/srv"
        volumes = [
          "local/greeting.tmpl:/etc/greeting.tmpl:ro",
          "secrets/tls.key:/run/secrets/tls.key:ro",
        ]
        extra_hosts        = ["mail:10.0.0.7"]
        dns_servers        = ["169.254.53.53", "10.0.0.53"]
        dns_search_domains = ["example.com"]
        dns_options        = ["ndots:1"]
        init               = true
        tty                = true
        readonly_rootfs    = true
        force_pull         = true
        privileged         = true
        cap_add            = ["chown", "sys_ptrace"]
        cap_drop           = ["all"]
        security_opt       = ["seccomp=unconfined"]
        pid_mode           = "host"
        pids_limit         = 200
        oom_score_adj      = 500
        sysctl = {
          "kernel.msgmax" = "16384"
        }
      }

      env = {
        QUOTED       = "say \"hello\""
        "dotted.key" = "1"
      }

      template {
        destination     = "local/greeting.tmpl"
        data            = <<EOT
{{ .Greeting }},
herder!
bye
EOT
        perms           = "0440"
        uid             = 1000
        left_delimiter  = "[[" # the file contains {{
        right_delimiter = "]]"
      }

      template {
        destination = "secrets/tls.key"
        data        = file("tls.key")
      }

      volume_mount {
        volume      = "films"
        destination = "/films"
      }

      volume_mount {
        volume      = "office"
        destination = "/office"
      }

      volume_mount {
        volume      = "disk"
        destination = "/disk"
      }

      restart {
        attempts = 0
      }

      resources {
        memory = "512MiB" # a default, because Compose sets no limit

        device "nvidia/gpu" {
          count = 2
        }
      }
    }
  }

  group "agent" {
    depends_on {
      group     = "main"
      condition = "started"
    }

    network {
      mode = "none"
    }

    task "agent" {
      driver = "docker"

      config {
        image        = "registry.local/agent:1"
        entrypoint   = [""]
        network_mode = "none"
      }

      resources {
        memory = "512MiB" # a default, because Compose sets no limit
      }

      logs {
        disabled = true
      }
    }
  }

  group "talker" {
    ephemeral_disk {
      size = 1300
    }

    network {
      mode = "bridge"
    }

    service {
      name    = "talker"
      aliases = ["talker"]
    }

    task "talker" {
      driver = "docker"

      config {
        image = "registry.local/talker:1"
      }

      resources {
        memory = "512MiB" # a default, because Compose sets no limit
      }

      logs {
        max_files     = 5
        max_file_size = 100
      }
    }
  }
}
