node_pool "gpu" {
  description = "GPU nodes"
}
