# Converted from compose.yml by `drover convert`.

job "media" {
  group "jellyfin" {
    update {
      max_surge = 0
    }

    ephemeral_disk {
      size = 0 # neither reserved nor limited
    }

    network {
      mode = "host"
    }

    volume "media_config" {
      source = "media_config"
      create = true
      origin = "media:./config"
    }

    volume "media_cache" {
      source = "media_cache"
      create = true
    }

    task "jellyfin" {
      driver       = "docker"
      user         = "1000:1000"
      kill_timeout = "10s"
      expand_env   = false

      config {
        image                = "jellyfin/jellyfin:10.10.7"
        volumes              = ["/srv/films:/media:ro"]
        node_timezone        = true
        docker_defaults      = true
        healthcheck_inherit  = ["interval", "timeout", "retries"]
        healthcheck_optional = true
        mount_task_dirs      = false
        security_opt         = ["no-new-privileges=false"]
        group_add            = ["109"]
        memory_hard_limit    = -1 # no limit

        devices {
          host_path          = "/dev/dri/renderD128"
          container_path     = "/dev/dri/renderD128"
          cgroup_permissions = "rwm"
        }

        mount {
          type   = "tmpfs"
          target = "/transcode"
        }
      }

      volume_mount {
        volume          = "media_config"
        destination     = "/config"
        copy_from_image = false
      }

      volume_mount {
        volume          = "media_cache"
        destination     = "/cache"
        copy_from_image = true
      }

      restart {
        mode     = "delay"
        attempts = 5
        interval = "30s"
        delay    = "1s"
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
    }
  }

  group "vpn" {
    update {
      max_surge = 0
    }

    ephemeral_disk {
      size = 0 # neither reserved nor limited
    }

    network {
      mode       = "bridge"
      docker_dns = true

      port "vpn" {
        static   = 9091
        protocol = "tcp"
      }

      port "vpn-51413" {
        static = 51413
      }
    }

    volume "media_transmission" {
      source = "media_transmission"
      create = true
      origin = "media:./transmission"
    }

    service {
      name    = "vpn"
      port    = "vpn"
      task    = "vpn"
      aliases = ["vpn"]
      meta = {
        "drover.network.media_default" = "vpn"
      }
    }

    service {
      name    = "transmission"
      task    = "transmission"
      aliases = ["transmission"]
      meta = {
        "drover.network.bridge" = ""
      }
    }

    task "vpn" {
      driver       = "docker"
      kill_timeout = "10s"
      expand_env   = false

      lifecycle {
        hook    = "prestart" # the other tasks start after this one
        sidecar = true
      }

      config {
        image                = "qmcgaw/gluetun:v3.40"
        docker_defaults      = true
        healthcheck_inherit  = ["interval", "timeout", "retries"]
        healthcheck_optional = true
        mount_task_dirs      = false
        cap_add              = ["net_admin"]
        security_opt         = ["no-new-privileges=false"]
        memory_hard_limit    = -1 # no limit

        devices {
          host_path          = "/dev/net/tun"
          container_path     = "/dev/net/tun"
          cgroup_permissions = "rwm"
        }
      }

      env {
        VPN_SERVICE_PROVIDER = "custom"
        VPN_TYPE             = "wireguard"
      }

      restart {
        mode     = "delay"
        attempts = 5
        interval = "30s"
        delay    = "1s"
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
    }

    task "transmission" {
      driver       = "docker"
      kill_timeout = "10s"
      expand_env   = false

      config {
        image                = "linuxserver/transmission:4.0.6"
        volumes              = ["/srv/films:/downloads"]
        docker_defaults      = true
        healthcheck_inherit  = ["interval", "timeout", "retries"]
        healthcheck_optional = true
        mount_task_dirs      = false
        security_opt         = ["no-new-privileges=false"]
        memory_hard_limit    = -1 # no limit
      }

      env {
        PGID = "1000"
        PUID = "1000"
        TZ   = "Europe/Berlin"
      }

      volume_mount {
        volume          = "media_transmission"
        destination     = "/config"
        copy_from_image = false
      }

      restart {
        mode     = "delay"
        attempts = 5
        interval = "30s"
        delay    = "1s"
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
    }
  }
}
