namespace "shop" {
  policy = "write"
}
