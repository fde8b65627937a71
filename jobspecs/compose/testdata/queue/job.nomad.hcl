# Converted from compose.yml by `drover convert`.

job "thumbnails" {
  group "broker" {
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

    volume "thumbnails_messages" {
      source = "thumbnails_messages"
      create = true
    }

    service {
      name    = "broker"
      port    = "5672"
      aliases = ["broker"]
      meta = {
        "drover.network.thumbnails_default" = "broker"
      }
    }

    task "broker" {
      driver       = "docker"
      kill_timeout = "10s"
      expand_env   = false

      config {
        image             = "rabbitmq:4"
        hostname          = "broker"
        docker_defaults   = true
        mount_task_dirs   = false
        security_opt      = ["no-new-privileges=false"]
        memory_hard_limit = -1 # no limit
        ulimit = {
          nofile = "64000"
        }
      }

      volume_mount {
        volume          = "thumbnails_messages"
        destination     = "/var/lib/rabbitmq"
        copy_from_image = true
      }

      restart {
        on_failure = true
        attempts   = 0
      }

      probe "readiness" {
        type              = "script"
        command           = "/bin/sh"
        args              = ["-c", "rabbitmq-diagnostics -q ping"]
        interval          = "30s"
        timeout           = "10s"
        failure_threshold = 3
      }

      resources {
        cpu    = 1
        memory = "10MiB"
      }
    }
  }

  group "migrate" {
    depends_on {
      group     = "broker"
      condition = "healthy"
      ordered   = true
    }

    update {
      no_fallback = true
      max_surge   = 0
    }

    reschedule {
      attempts = 5 # only if it was interrupted or could not start
      interval = "24h"
    }

    ephemeral_disk {
      size = 0 # neither reserved nor limited
    }

    network {
      mode       = "bridge"
      docker_dns = true
    }

    service {
      name    = "migrate"
      aliases = ["migrate"]
      meta = {
        "drover.network.thumbnails_default" = "migrate"
      }
    }

    task "migrate" {
      driver       = "docker"
      kill_timeout = "10s"
      expand_env   = false

      config {
        image             = "registry.local/thumbnails:3.1"
        command           = "thumbnails"
        args              = ["migrate"]
        init              = true
        docker_defaults   = true
        mount_task_dirs   = false
        security_opt      = ["no-new-privileges=false"]
        memory_hard_limit = -1 # no limit
      }

      env {
        BROKER_URL = "amqp://guest:guest@broker:5672/"
        WORKERS    = "4"
      }

      restart {
        on_failure = true
        attempts   = 0
      }

      resources {
        cpu    = 1
        memory = "10MiB"
      }

      logs {
        max_files     = 3
        max_file_size = 20
      }
    }
  }

  group "resize" {
    count = 4

    depends_on {
      group     = "migrate"
      condition = "completed"
      ordered   = true
    }

    constraint {
      attribute = "${meta.disk}"
      value     = "ssd"
    }

    constraint {
      distinct_property = "${node.unique.id}"
      value             = "2"
    }

    spread {
      attribute = "${meta.rack}"
    }

    update {
      no_fallback = true
      max_surge   = 0
    }

    reschedule {
      delay     = "5s" # if it returns before its dependencies after an outage
      max_delay = "1m"
    }

    ephemeral_disk {
      size = 0 # neither reserved nor limited
    }

    network {
      mode       = "bridge"
      docker_dns = true
    }

    service {
      name    = "resize"
      aliases = ["resize"]
      meta = {
        "drover.network.thumbnails_default" = "resize"
      }
    }

    task "resize" {
      driver       = "docker"
      kill_signal  = "SIGINT"
      kill_timeout = "10s"
      expand_env   = false

      config {
        image                = "registry.local/thumbnails:3.1"
        command              = "thumbnails"
        args                 = ["work", "--queue", "resize"]
        init                 = true
        docker_defaults      = true
        healthcheck_inherit  = ["interval", "timeout", "retries"]
        healthcheck_optional = true
        mount_task_dirs      = false
        security_opt         = ["no-new-privileges=false"]
        memory_hard_limit    = 1024
      }

      env {
        BROKER_URL = "amqp://guest:guest@broker:5672/"
        WORKERS    = "4"
      }

      restart {
        on_failure = true
        attempts   = 3
        interval   = "2m"
        delay      = "5s"
      }

      probe "readiness" {
        type              = "script"
        from_image        = true
        interval          = "30s"
        timeout           = "30s"
        failure_threshold = 3
      }

      resources {
        cpu    = "1000m"
        memory = "512MiB"
      }

      logs {
        max_files     = 3
        max_file_size = 20
      }
    }
  }

  group "publish" {
    depends_on {
      group     = "migrate"
      condition = "completed"
      ordered   = true
    }

    update {
      no_fallback = true
      max_surge   = 0
    }

    reschedule {
      delay     = "5s" # if it returns before its dependencies after an outage
      max_delay = "1m"
    }

    ephemeral_disk {
      size = 0 # neither reserved nor limited
    }

    network {
      mode       = "bridge"
      docker_dns = true
    }

    service {
      name    = "publish"
      aliases = ["publish"]
      meta = {
        "drover.network.thumbnails_default" = "publish"
      }
    }

    task "publish" {
      driver       = "docker"
      kill_timeout = "10s"
      expand_env   = false

      config {
        image                = "registry.local/thumbnails:3.1"
        command              = "thumbnails"
        args                 = ["work", "--queue", "publish"]
        init                 = true
        docker_defaults      = true
        healthcheck_inherit  = ["interval", "timeout", "retries"]
        healthcheck_optional = true
        mount_task_dirs      = false
        security_opt         = ["no-new-privileges=false"]
        memory_hard_limit    = -1 # no limit
      }

      env {
        BROKER_URL = "amqp://guest:guest@broker:5672/"
        WORKERS    = "4"
      }

      restart {
        on_failure = true
        attempts   = 5
        interval   = "87600h"
        delay      = "1s"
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
        max_files     = 3
        max_file_size = 20
      }
    }
  }
}
