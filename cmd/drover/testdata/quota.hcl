name        = "team"
description = "what the shop may use"

limit {
  region = "global"
  region_limit {
    cores       = 0
    cpu         = 2500
    memory      = 1000
    memory_max  = 1000
    allocations = 1
    device "nvidia/gpu/1080ti" {
      count = 1
    }
    storage {
      variables    = 1000
      host_volumes = "10 GiB"
    }
  }
}
