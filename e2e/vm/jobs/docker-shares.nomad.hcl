# A service with shares in the form of Docker's local volume driver, and a volume of the cluster by its name.
job "inline" {
  group "g" {
    network {
      mode = "none"
    }

    task "t" {
      driver = "docker"
      config {
        image   = "probe:1"
        volumes = ["media:/named:ro"]
        mount {
          type   = "volume"
          target = "/nfs"
          volume_options {
            driver_config {
              name = "local"
              options {
                type   = "nfs"
                device = ":/srv/media"
                o      = "addr=192.168.79.11,rw,nfsvers=3,nolock"
              }
            }
          }
        }
        mount {
          type   = "volume"
          source = "office"
          target = "/smb"
          volume_options {
            driver_config {
              options {
                type   = "cifs"
                device = "//nas.test/docs"
                o      = "vers=3.0,username=root,password=s3,,cret"
              }
            }
          }
        }
      }
      resources {
        cpu    = 20
        memory = 64
      }
    }
  }
}
