package agenttest

import (
	"fmt"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

const yearTask = `
task "main" {
  driver = "fake"
  config { stdout = "started" }
  env { VERSION = "%d" }
  resources {
    cpu    = 20
    memory = 32
  }
}`

const yearWebGroup = `
count = 2
update { min_healthy_time = "100ms" }
network {
  port "http" {}
}
service {
  name = "web"
  port = "http"
  ingress {
    hosts = [%q, %q]
    tls   = "auto"
  }
}`

const yearWithoutRetries = `
restart {
  attempts = 0
  mode     = "fail"
}
reschedule {
  attempts  = 0
  unlimited = false
}`

const yearPeriodic = `
type = "batch"
periodic {
  crons     = [%q]
  time_zone = %q
}`

var yearStoppedJobs = []string{"stopped-service", "stopped-system", "stopped-periodic"}

func (y *simulatedYear) register(id, jobSettings, groupSettings string) {
	text := fmt.Appendf(nil, "job %q {\n%s\ngroup \"main\" {\n%s"+yearTask+"\n}\n}\n",
		id, jobSettings, groupSettings, y.version)
	job, diags := jobspecs.Parse(jobspecs.Source{Name: id + ".hcl", Data: text}, jobspecs.Inputs{})
	if job == nil {
		y.t.Fatal(diags)
	}
	y.must(nil, y.c.Run(y.leader(), job))
}

// createObjects creates what must still exist at the end of the year.
func (y *simulatedYear) createObjects() {
	y.runs = newRunLedger(y)
	y.reported = map[string]int{}
	for _, n := range y.c.Nodes {
		n.Machine.Launch(y.runs.launch)
	}

	for id, s := range y.runs.schedules {
		y.register(id, fmt.Sprintf(yearPeriodic, s.cron(), s.zone), yearWithoutRetries)
	}
	y.runs.setBroken("migrate", true)
	y.register("migrate", `type = "batch"`, yearWithoutRetries)

	ctx, root, w := y.t.Context(), y.leader().Root(), api.WriteOptions{}
	y.register("stopped-service", "", "")
	y.register("stopped-system", `type = "system"`, "")
	y.register("stopped-periodic", fmt.Sprintf(yearPeriodic, "0 0 * * *", "UTC"), "")
	time.Sleep(2 * time.Second)
	for _, id := range yearStoppedJobs {
		y.must(root.StopJob(ctx, id, false, w))
	}

	y.must(root.PutNamespace(ctx, &state.Namespace{Name: "unused"}, w))
	y.must(root.PutVariable(ctx, "unused", map[string]string{"key": "value"}, nil, w))
	y.must(root.CreateVolume(ctx, api.VolumeCreateRequest{Name: "unused", NodeID: y.c.Nodes[0].ID()}, w))
	y.must(root.DisableBackups(ctx)) // virtual time cannot run restic
	y.useToken = y.c.expiringToken(year + 2*week)
}

// hosts returns the names of the job web. One needs renewals, and the other a new certificate for each version.
func (y *simulatedYear) hosts() [2]string {
	return [2]string{"www.drover.test", fmt.Sprintf("v%d.drover.test", y.version)}
}

func (y *simulatedYear) deploy() {
	y.version++
	y.register("web", "", fmt.Sprintf(yearWebGroup, y.hosts()[0], y.hosts()[1]))
	y.settle()
}

func (y *simulatedYear) startStoppedJobs() {
	for _, id := range yearStoppedJobs {
		y.must(y.leader().API.StartJob(y.t.Context(), id, api.WriteOptions{}))
	}
	y.c.WaitRunning(y.leader(), "stopped-service", 1, time.Minute)
	y.c.WaitRunning(y.leader(), "stopped-system", len(y.c.Nodes), time.Minute)
}
