job "disk" {
  type = "system"
  group "g" {
    task "plugin" {
      driver = "fake"
      env {
        CSI_ZONE     = "a"
        CSI_PASSWORD = "hunter2"
      }
      csi_plugin {
        id   = "disk"
        type = "monolith"
      }
      resources {
        cpu    = 20
        memory = 32
      }
    }
  }
}
