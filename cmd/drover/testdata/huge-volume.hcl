type         = "host"
name         = "huge"
capacity_max = "10TiB"
