name           = "files"
type           = "host"
capacity       = "32MiB"
replicas       = 0
failover_after = "30s"

snapshot {
  cron = "0 3,15 * * *"
}
