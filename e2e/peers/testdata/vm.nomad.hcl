job "vm" {
  group "guest" {
    task "main" {
      driver = "qemu"
      config {
        image_path = "local/guest.img"
      }
    }
  }
}
