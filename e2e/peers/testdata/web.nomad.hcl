variable "script" { default = "echo started; exec sleep 600" }
variable "memory" { default = 32 }
variable "count" { default = 2 }
variable "canary" { default = 0 }
variable "deadline" { default = "16s" }

job "web" {
  group "app" {
    count = var.count
    update {
      max_parallel      = 2
      canary            = var.canary
      min_healthy_time  = "1s"
      healthy_deadline  = "15s"
      progress_deadline = var.deadline
    }
    restart {
      attempts = 0
    }
    task "main" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", var.script]
      }
      template {
        data        = "hello\n"
        destination = "local/greeting"
      }
      resources {
        cpu    = 20
        memory = var.memory
      }
    }
  }
}
