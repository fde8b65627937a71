variable "traefik" { type = string }

job "traefik" {
  group "proxy" {
    network {
      mode = "host"
      port "web" { static = 8081 }
    }
    update { min_healthy_time = "1s" }
    task "traefik" {
      driver = "raw_exec"
      config {
        command = var.traefik
        args    = ["--configFile=${NOMAD_SECRETS_DIR}/traefik.yml"]
      }
      identity { env = true }
      template {
        destination = "secrets/traefik.yml"
        data        = <<-EOT
          global: {checkNewVersion: false, sendAnonymousUsage: false}
          entryPoints: {web: {address: ":8081"}}
          providers:
            nomad:
              prefix: nomad
              namespaces: [default, shop]
              exposedByDefault: false
              refreshInterval: 1s
              endpoint:
                address: {{ env "NOMAD_UNIX_ADDR" }}
                token: {{ env "NOMAD_TOKEN" }}
            consulCatalog:
              prefix: catalog
              exposedByDefault: false
              refreshInterval: 1s
              endpoint:
                address: 127.0.0.1:8500
                token: {{ env "NOMAD_TOKEN" }}
        EOT
      }
      resources {
        cpu    = 20
        memory = 256
      }
    }
  }
}
