name = "shop"

limit {
  region_limit {
    cpu    = 2000
    memory = 2048
  }
}
