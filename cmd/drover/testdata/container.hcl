# A container that names no network mode.
job "box" {
  group "g" {
    task "t" {
      driver = "docker"
      config {
        image = "app:1"
      }
    }
  }
}
