# Converted from compose.yml, compose.override.yml by `drover convert`.

job "wiki" {
  group "wiki" {
    depends_on {
      group     = "database"
      condition = "started"
    }

    network {
      mode = "bridge"

      port "http" {
        static       = 8080
        to           = 80
        host_network = "loopback"
      }
    }

    volume "images" {
      type   = "host"
      source = "wiki_images"
    }

    service {
      name    = "wiki"
      port    = "http"
      aliases = ["wiki"]
    }

    task "wiki" {
      driver = "docker"

      config {
        image   = "mediawiki:1.44"
        volumes = ["local/LocalSettings.php:/var/www/html/LocalSettings.php"]
      }

      template {
        destination = "local/LocalSettings.php"
        data        = file("LocalSettings.php")
      }

      volume_mount {
        volume      = "images"
        destination = "/var/www/html/images"
      }

      resources {
        memory = "512MiB" # a default, because Compose sets no limit
      }
    }
  }

  group "database" {
    network {
      mode = "bridge"
    }

    service {
      name    = "database"
      aliases = ["database"]
    }

    task "database" {
      driver = "docker"

      config {
        image   = "mariadb:11"
        volumes = ["wiki_data:/var/lib/mysql"]
      }

      env {
        MARIADB_DATABASE             = "wiki"
        MARIADB_PASSWORD             = ""
        MARIADB_RANDOM_ROOT_PASSWORD = "yes"
        MARIADB_USER                 = "wiki"
      }

      resources {
        memory = "1GiB"
      }
    }
  }

  group "backup" {
    network {
      mode = "bridge"
    }

    volume "images" {
      type   = "host"
      source = "wiki_images"
    }

    service {
      name    = "backup"
      aliases = ["backup"]
    }

    task "backup" {
      driver = "docker"

      config {
        image      = "registry.local/backup:2"
        entrypoint = ["/bin/sh", "-c"]
        args = [<<EOT
while sleep 86400; do
  tar c /images > "/backup/$(date +%F).tar"
done
EOT
        ]
        volumes = ["/srv/backup:/backup"]
      }

      volume_mount {
        volume      = "images"
        destination = "/images"
        read_only   = true
      }

      resources {
        memory = "512MiB" # a default, because Compose sets no limit
      }
    }
  }
}
