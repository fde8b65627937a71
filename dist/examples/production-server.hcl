# A production server with JSON logs, scheduled snapshots on a separate disk, and Prometheus metrics. It runs no tasks,
# so that none can compete with it for disk I/O.
name      = "s1"
data_dir  = "/var/lib/drover"
bind_addr = "10.0.0.1"
log_level = "info"
log_json  = true

# `drover invite --offline` prints two tokens. This file contains the server token.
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

# A stopped server remains a member, because it is expected to return. These are the defaults; see docs/operate/operations.md.
leave_on_interrupt = false
leave_on_terminate = false
