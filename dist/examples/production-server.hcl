# A server for production: a log in JSON, scheduled snapshots on another disk, metrics for Prometheus. It runs
# no work, so that no task can keep it from its disk.
name      = "s1"
data_dir  = "/var/lib/drover"
bind_addr = "10.0.0.1"
log_level = "info"
log_json  = true

# `drover invite --offline` prints two tokens; this file holds that of servers.
join_token_file = "/etc/drover.d/token"

server {
  enabled          = true
  bootstrap_expect = 3
  retry_join       = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]

  snapshots {
    interval  = "1h"
    retain    = 48
    directory = "/var/backups/drover"
  }
}

telemetry {
  prometheus_metrics = true
}

# A server that is stopped is expected back. Both are the default; see docs/operations.md, Agents.
leave_on_interrupt = false
leave_on_terminate = false
