# Runs on every node and reads a variable, which a restored cluster must still deliver.
job "web" {
  type = "system"

  group "web" {
    update {
      min_healthy_time = "0s"
    }
    task "web" {
      driver = "exec"
      config {
        command = "/bin/sleep"
        args    = ["86400"]
      }
      template {
        destination = "secrets/env"
        env         = true
        data        = "PASSWORD={{ with nomadVar \"app/db\" }}{{ .password }}{{ end }}"
      }
      resources {
        cpu    = 20
        memory = 32
      }
    }
  }
}
