job "edge" {
  node_pool = "edge"
  task "t" {
    driver = "fake"
    template {
      destination = "secrets/token"
      data        = "{{ with nomadVar \"edge/api\" }}{{ .token }}{{ end }}"
    }
  }
}
