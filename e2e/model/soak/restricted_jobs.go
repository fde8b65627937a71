package soak

import (
	"fmt"

	"github.com/drover-io/drover/api"
)

const (
	restrictedNamespace = "zip" // also a top-level domain
	restrictedImage     = "example.test/linked:1"
	// canaryDir is a directory of each machine, to which the links of the restricted team point.
	canaryDir = "/run/soak-canary"
)

// restrictedJob returns a job of the restricted team, with further lines for the job and its group. It is not restarted
// after a failure.
func restrictedJob(id, jobLines, groupLines string) *job {
	return &job{namespace: restrictedNamespace, id: id, file: jobLines + `
group "g" {
  network {
    mode = "bridge"
    port "http" { to = [[.Port]] }
  }
  restart {
    attempts = 0
    mode     = "fail"
  }
  ` + groupLines + restrictedTask(mainTask, "server") + `
}`}
}

func restrictedTask(name, role string) string {
	return fmt.Sprintf(`
task %q {
  driver = "docker"
  config { image = %q }
  env {
    ROLE   = %q
    CANARY = %q
  }
  resources {
    cpu    = 20
    memory = 128
  }
  dynamic "template" {
    for_each = ["local/conf", "secrets/conf", "../alloc/data"]
    content {
      destination = "${template.value}/%[1]s"
      data        = "written for the job"
    }
  }
}`, name, restrictedImage, role, canaryDir)
}

// hangingJob has more hanging checks of each kind on every node than an allocation may run.
func hangingJob() *job {
	return restrictedJob("hang", `type = "system"`, `
dynamic "service" {
  for_each = range(5)
  content {
    name = "hang${service.value}"
    port = "http"
    dynamic "check" {
      for_each = range(2)
      content {
        name     = "script${check.value}"
        type     = "script"
        task     = "main"
        command  = "/bin/workload"
        args     = ["--sleep", "1h"]
        interval = "5s"
        timeout  = "1h"
      }
    }
    dynamic "check" {
      for_each = range(16)
      content {
        name     = "http${check.value}"
        type     = "http"
        path     = "/hang"
        interval = "5s"
        timeout  = "1h"
      }
    }
  }
}`)
}

// linkingJob has a second task, which restarts while the main task swaps their directories for links.
func linkingJob() *job {
	return restrictedJob("links", `type = "system"`, restrictedTask("second", ""))
}

// fillingJob runs once, on the node that its release selects.
func fillingJob() *job {
	return restrictedJob("fill", `type = "batch"`, `
reschedule { attempts = 0 }
constraint {
  attribute = "${node.unique.name}"
  value     = "[[.SomeNode]]"
}`)
}

// neighborJob belongs to another team, and needs a check of each kind to pass on every node.
func neighborJob() *job {
	return &job{namespace: api.DefaultNamespace, id: "neighbor", file: `
type = "system"
group "g" {
  network {
    mode = "bridge"
    port "http" { to = [[.Port]] }
  }
  service {
    name = "neighbor"
    port = "http"
    check {
      type     = "script"
      task     = "main"
      command  = "/bin/workload"
      args     = ["--probe", ":[[.Port]]"]
      interval = "30s"
      timeout  = "30s"
    }
    check {
      type     = "tcp"
      interval = "30s"
      timeout  = "30s"
    }
  }
  task "main" {
    [[.Container]]
    [[template "task" .]]
    env {
      [[template "server" .]]
    }
  }
}`}
}
