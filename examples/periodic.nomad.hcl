# A periodic (cron) job, which here runs every five seconds. Each run is a child job.
#
#   drover job run periodic.nomad.hcl
#   drover job periodic force periodic   # starts a run immediately
#   drover job status periodic           # lists the runs
#   drover job stop periodic

job "periodic" {
  type = "batch"

  periodic {
    # The usual five fields are minute, hour, day, month and weekday. With seven, seconds come first and the year last.
    cron      = "*/5 * * * * * *"
    time_zone = "Europe/Berlin" # daylight saving time neither skips nor repeats a run

    prohibit_overlap = true # or overlap = "replace", which stops an active run in favor of the new one
  }

  task "report" {
    driver = "exec"

    config {
      command = "/bin/sh"
      args    = ["-c", "echo \"$NOMAD_JOB_ID at $(date)\""]
    }

    resources {
      cpu    = 50
      memory = 32
    }
  }
}
