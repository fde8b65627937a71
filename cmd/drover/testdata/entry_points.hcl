job "wiki" {
  group "g" {
    update {
      min_healthy_time = "0s"
    }
    network {
      port "http" {
        to = 8080
      }
    }
    service {
      name = "wiki"
      port = "http"
      tags = [
        "traefik.http.routers.wiki.rule=Host(`wiki.example.com`)",
        "traefik.http.routers.wiki.entrypoints=internal",
        "traefik.tcp.routers.db.rule=HostSNI(`*`)",
        "traefik.tcp.routers.db.entrypoints=postgres",
        "traefik.tcp.routers.tls.rule=HostSNI(`tls.example.com`)",
        "traefik.tcp.routers.tls.tls.passthrough=true",
        "lb.enable=true",
        "lb.http.routers.other.entrypoints=web",
      ]
    }
    task "t" {
      driver = "fake"
    }
  }
}
