# Converted from compose.yml, compose.override.yml by `drover convert`.

job "wiki" {
  group "wiki" {
    depends_on {
      group     = "database"
      condition = "started"
      ordered   = true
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

      port "http" {
        static       = 8080
        to           = 80
        protocol     = "tcp"
        host_network = "loopback"
      }
    }

    volume "wiki_images" {
      source = "wiki_images"
      create = true
    }

    volume "wiki/LocalSettings.php" {
      source = "wiki/LocalSettings.php"
      create = true
      origin = "wiki:./LocalSettings.php"
    }

    service {
      name    = "wiki"
      port    = "http"
      aliases = ["wiki"]
      meta = {
        "drover.container_name"     = "wiki"
        "drover.internal"           = "wiki_back"
        "drover.network.wiki_back"  = "wiki"
        "drover.network.wiki_front" = "wiki"
      }
    }

    task "wiki" {
      driver       = "docker"
      kill_timeout = "10s"
      expand_env   = false

      config {
        image                = "mediawiki:1.44"
        docker_defaults      = true
        healthcheck_inherit  = ["interval", "timeout", "retries"]
        healthcheck_optional = true
        mount_task_dirs      = false
        security_opt         = ["no-new-privileges=false"]
        memory_hard_limit    = -1 # no limit
      }

      template {
        destination = "local/LocalSettings.php"
        data        = file("LocalSettings.php")
      }

      volume_mount {
        volume          = "wiki_images"
        destination     = "/var/www/html/images"
        copy_from_image = true
      }

      volume_mount {
        volume          = "wiki/LocalSettings.php"
        destination     = "/var/www/html/LocalSettings.php"
        sub_path        = "LocalSettings.php"
        copy_from       = "local/LocalSettings.php"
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

  group "database" {
    update {
      max_surge = 0
    }

    ephemeral_disk {
      size = 0 # neither reserved nor limited
    }

    network {
      mode       = "bridge"
      docker_dns = true
    }

    volume "wiki_data" {
      source = "wiki_data"
      create = true
      origin = "wiki:./data"
    }

    service {
      name    = "database"
      aliases = ["database"]
      meta = {
        "drover.internal"          = "wiki_back"
        "drover.network.wiki_back" = "database"
      }
    }

    task "database" {
      driver       = "docker"
      kill_timeout = "10s"
      expand_env   = false

      config {
        image                = "mariadb:11"
        docker_defaults      = true
        healthcheck_inherit  = ["interval", "timeout", "retries"]
        healthcheck_optional = true
        mount_task_dirs      = false
        security_opt         = ["no-new-privileges=false"]
        memory_hard_limit    = 1024
      }

      env {
        MARIADB_DATABASE             = "wiki"
        MARIADB_PASSWORD             = ""
        MARIADB_RANDOM_ROOT_PASSWORD = "yes"
        MARIADB_USER                 = "wiki"
      }

      volume_mount {
        volume          = "wiki_data"
        destination     = "/var/lib/mysql"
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

  group "backup" {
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

    volume "wiki_images" {
      source = "wiki_images"
      create = true
    }

    service {
      name    = "backup"
      aliases = ["backup"]
      meta = {
        "drover.internal"          = "wiki_back"
        "drover.network.wiki_back" = "backup"
      }
    }

    task "backup" {
      driver       = "docker"
      kill_timeout = "10s"
      expand_env   = false

      config {
        image      = "registry.local/backup:2"
        entrypoint = ["/bin/sh", "-c"]
        args = [<<EOT
while sleep 86400; do
  tar c /images > "/backup/$(date +%F).tar"
done
EOT
        ]
        volumes              = ["/srv/backup:/backup"]
        docker_defaults      = true
        healthcheck_inherit  = ["interval", "timeout", "retries"]
        healthcheck_optional = true
        mount_task_dirs      = false
        security_opt         = ["no-new-privileges=false"]
        memory_hard_limit    = -1 # no limit
      }

      volume_mount {
        volume          = "wiki_images"
        destination     = "/images"
        read_only       = true
        copy_from_image = true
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
    }
  }
}
