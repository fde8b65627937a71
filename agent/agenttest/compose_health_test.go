package agenttest

import (
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

func TestComposeHealthCheckTiming(t *testing.T) {
	tier.Slow(t, "simulates long waits")
	fails, hangs := []string{"exit", "1"}, []string{"sleep", "1h"}
	slow := runtime.ImageCheck{Command: fails, StartPeriod: 15 * time.Minute, Interval: time.Minute, Retries: 2}
	for name, c := range map[string]struct {
		keys      string
		image     runtime.ImageCheck
		unhealthy time.Duration // 0 means never
	}{
		"no check":   {},
		"empty":      {keys: "healthcheck: {}"},
		"passing":    {image: runtime.ImageCheck{Command: []string{"exit", "0"}}},
		"disabled":   {"healthcheck: {disable: true}", slow, 0},
		"NONE":       {"healthcheck: {test: [NONE]}", slow, 0},
		"defaults":   {"", runtime.ImageCheck{Command: fails}, 90 * time.Second},
		"timeout":    {"", runtime.ImageCheck{Command: hangs, Timeout: 9 * time.Second}, 117 * time.Second},
		"slow":       {"restart: always", slow, 17 * time.Minute},
		"overridden": {"healthcheck: {interval: 30s, retries: 3, start_period: 59s}", slow, 149 * time.Second},
		"own":        {keys: `healthcheck: {test: [CMD, exit, "1"]}`, unhealthy: 90 * time.Second},
		"awaited": {keys: "}, app: {image: app, depends_on: {web: {condition: service_healthy}}",
			unhealthy: 90 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withProject(t, 0, func(p *composeProject) {
				p.via.Machine.SetImageCheck(c.image)
				due := time.Now().Add(c.unhealthy)
				p.apply(" {web: {image: web, %s}}", c.keys)
				if c.unhealthy == 0 {
					p.want("web", state.RolloutSuccessful, true)
					return
				}

				time.Sleep(time.Until(due) - time.Second)
				job, _, err := p.via.API.Job(p.t.Context(), "shop", api.QueryOptions{})
				p.succeed(job, err)
				if job.Rollout.Ended() {
					p.t.Fatalf("the deployment ended too soon: %+v", job.Rollout)
				}
				time.Sleep(20 * time.Second)
				p.want("web", state.RolloutFailed, false)
			})
		})
	}
}

func TestComposeUnhealthyServiceFailsRetryButNotRepair(t *testing.T) {
	const project = `
  db: {image: db%d}
  web: {image: web, healthcheck: {test: [CMD, exit, "1"], interval: 1s}}`

	tier.Slow(t, "simulates long waits")
	withProject(t, 0, func(p *composeProject) {
		for range 2 {
			p.apply(project, 1)
			p.want("db1 web", state.RolloutFailed, false)
		}

		p.apply(project, 2)
		if got := p.running(); got != "db2 web" {
			p.t.Errorf("got %q, want the new db", got)
		}
	})
}
