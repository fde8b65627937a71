node_pool "gpu" {
  description = "GPU nodes"
  scheduler_config {
    scheduler_algorithm = "spread"
  }
}
