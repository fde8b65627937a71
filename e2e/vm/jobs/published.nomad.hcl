# Three published ports. A firewall rule for forwarded packets sees the ports inside the tasks, so those differ too.
job "published" {
  group "published" {
    network {
      mode = "bridge"
      port "open" {
        static = 9001
        to     = 8080
      }
      port "closed" {
        static = 9002
        to     = 5432
      }
      port "denied" {
        static = 9003
        to     = 8080
      }
    }

    task "open" {
      driver = "docker"
      config {
        image = "probe:1"
      }
      resources {
        cpu    = 100
        memory = 64
      }
    }

    task "closed" {
      driver = "docker"
      config {
        image = "probe:1"
        args  = ["serve", ":5432"]
      }
      resources {
        cpu    = 100
        memory = 64
      }
    }
  }
}
