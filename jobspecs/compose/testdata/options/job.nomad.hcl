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

    update {
      max_surge = 0
    }

    ephemeral_disk {
      size = 0 # neither reserved nor limited
    }

    network {
      mode       = "bridge"
      docker_dns = true

      port "dns" {
        static = 53
      }

      port "http" {
        static   = 8000
        to       = 80
        protocol = "tcp"
      }

      port "https" {
        to       = 443
        protocol = "tcp"
      }

      port "admin" {
        static   = 9901
        protocol = "tcp"
      }
    }

    volume "options.anonymous/main/var/lib/scratch" {
      source    = "options.anonymous/main/var/lib/scratch"
      create    = true
      per_alloc = true
    }

    volume "options_films" {
      type   = "nfs"
      source = "options_films"
    }

    volume "options_office" {
      type   = "smb"
      source = "options_office"
    }

    volume "options_disk" {
      source = "options_disk"
    }

    service {
      name    = "main"
      port    = "dns"
      aliases = ["main"]
      meta = {
        "drover.network.options_default" = "main"
      }
    }

    task "main" {
      driver       = "docker"
      kill_timeout = "10s"
      expand_env   = false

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
        docker_defaults    = true
        mount_task_dirs    = false
        privileged         = true
        cap_add            = ["chown", "sys_ptrace"]
        cap_drop           = ["all"]
        security_opt       = ["seccomp=unconfined", "no-new-privileges=false"]
        pid_mode           = "host"
        memory_hard_limit  = -1 # no limit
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
        volume          = "options.anonymous/main/var/lib/scratch"
        destination     = "/var/lib/scratch"
        copy_from_image = true
      }

      volume_mount {
        volume          = "options_films"
        destination     = "/films"
        copy_from_image = true
      }

      volume_mount {
        volume          = "options_office"
        destination     = "/office"
        copy_from_image = true
      }

      volume_mount {
        volume          = "options_disk"
        destination     = "/disk"
        copy_from_image = true
      }

      restart {
        on_failure = true
        attempts   = 0
      }

      resources {
        cpu    = 1
        memory = "10MiB"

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
      ordered   = true
    }

    update {
      no_fallback = true
    }

    ephemeral_disk {
      size = 0 # neither reserved nor limited
    }

    network {
      mode = "none"
    }

    task "agent" {
      driver       = "docker"
      kill_timeout = "10s"
      expand_env   = false

      config {
        image                = "registry.local/agent:1"
        entrypoint           = []
        network_mode         = "none"
        docker_defaults      = true
        healthcheck_inherit  = ["interval", "timeout", "retries"]
        healthcheck_optional = true
        mount_task_dirs      = false
        security_opt         = ["no-new-privileges=false"]
        memory_hard_limit    = -1 # no limit
      }

      restart {
        on_failure = true
        attempts   = 0
      }

      probe "readiness" {
        type              = "script"
        from_image        = true
        interval          = "30s"
        timeout           = "30s"
        failure_threshold = 3
      }

      resources {
        cpu    = 1
        memory = "10MiB"
      }

      logs {
        disabled = true
      }
    }
  }

  group "talker" {
    update {
      no_fallback = true
      max_surge   = 0
    }

    ephemeral_disk {
      size = 0 # neither reserved nor limited
    }

    network {
      mode       = "bridge"
      docker_dns = true
    }

    service {
      name    = "talker"
      aliases = ["talker"]
      meta = {
        "drover.network.options_default" = "talker"
      }
    }

    task "talker" {
      driver       = "docker"
      kill_timeout = "10s"
      expand_env   = false

      config {
        image                = "registry.local/talker:1"
        docker_defaults      = true
        healthcheck_inherit  = ["interval", "timeout", "retries"]
        healthcheck_optional = true
        mount_task_dirs      = false
        security_opt         = ["no-new-privileges=false"]
        memory_hard_limit    = -1 # no limit
      }

      restart {
        on_failure = true
        attempts   = 0
      }

      probe "readiness" {
        type              = "script"
        from_image        = true
        interval          = "30s"
        timeout           = "30s"
        failure_threshold = 3
      }

      resources {
        cpu    = 1
        memory = "10MiB"
      }

      logs {
        max_files     = 5
        max_file_size = 59
      }
    }
  }
}
