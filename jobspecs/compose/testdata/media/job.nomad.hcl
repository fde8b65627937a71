# Converted from compose.yml by `drover convert`.

job "media" {
  group "jellyfin" {
    network {
      mode = "host"
    }

    task "jellyfin" {
      driver = "docker"
      user   = "1000:1000"

      config {
        image = "jellyfin/jellyfin:10.10.7"
        volumes = [
          "media_config:/config",
          "media_cache:/cache",
          "/srv/films:/media:ro",
          "/etc/localtime:/etc/localtime:ro",
        ]
        group_add = ["109"]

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

      resources {
        memory = "512MiB" # a default, because Compose sets no limit
      }
    }
  }

  group "vpn" {
    network {
      mode = "bridge"

      port "vpn" {
        static = 9091
      }

      port "vpn-51413" {
        static = 51413
      }
    }

    service {
      name    = "vpn"
      port    = "vpn"
      task    = "vpn"
      aliases = ["vpn"]
    }

    service {
      name    = "transmission"
      task    = "transmission"
      aliases = ["transmission"]
    }

    task "vpn" {
      driver = "docker"

      lifecycle {
        hook    = "prestart" # the other tasks start once this one is healthy
        sidecar = true
      }

      config {
        image   = "qmcgaw/gluetun:v3.40"
        cap_add = ["net_admin"]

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

      resources {
        memory = "512MiB" # a default, because Compose sets no limit
      }
    }

    task "transmission" {
      driver = "docker"

      config {
        image   = "linuxserver/transmission:4.0.6"
        volumes = ["media_transmission:/config", "/srv/films:/downloads"]
      }

      env {
        PGID = "1000"
        PUID = "1000"
        TZ   = "Europe/Berlin"
      }

      resources {
        memory = "512MiB" # a default, because Compose sets no limit
      }
    }
  }
}
