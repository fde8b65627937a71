package agenttest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// migratedShop takes the tag of its own images.
const migratedShop = `
  db: {image: db, restart: always}
  migrate: {image: migrate%[1]d, depends_on: [db]}
  web: {image: web%[1]d, depends_on: {migrate: {condition: service_completed_successfully}}}`

// composeProject runs a Compose project with simulated tasks, which exit only when the test says so. Tasks are
// identified by their images.
type composeProject struct {
	*Cluster
	via      *Node
	oneGroup bool
}

func withProject(t *testing.T, workers int, f func(p *composeProject)) {
	inBubble(t, Options{Servers: 1, Clients: workers}, func(t *testing.T, c *Cluster) {
		f(&composeProject{Cluster: c, via: c.Nodes[0]})
	})
}

func (p *composeProject) apply(services string, args ...any) {
	p.t.Helper()
	dir, text := p.t.TempDir(), "name: shop\nservices:"+fmt.Sprintf(services, args...)
	r, err := compose.Convert(p.t.Context(), compose.Input{
		Dir: dir, JobDir: dir, OneGroup: p.oneGroup, Files: []compose.Source{{Name: "c.yml", Text: []byte(text)}},
	})
	p.succeed(r, err)
	job, diags := jobspecs.Parse(jobspecs.Source{Name: "shop.hcl", Data: r.Job}, jobspecs.Inputs{})
	if diags.HasErrors() {
		p.t.Fatalf("%v\n%s", diags, r.Job)
	}

	if len(p.Nodes) > 1 {
		job.Constraints = []state.Constraint{{LTarget: "${node.unique.id}", Operand: "!=", RTarget: p.via.ID()}}
	}
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		g.Networks, g.Services = nil, nil
		for k := range g.Tasks {
			task := &g.Tasks[k]
			config := map[string]any{"stdout": task.Config["image"], "kill_after": "5s"}
			for key, value := range task.Config {
				if key == "docker_defaults" || strings.HasPrefix(key, "healthcheck_") {
					config[key] = value
				}
			}
			task.Driver, task.Config = "fake", config
		}
	}
	p.succeed(nil, p.Run(p.via, job))
	time.Sleep(30 * time.Second)
}

func (p *composeProject) eachTask(visit func(image string, n *Node, id runtime.TaskID)) {
	for _, n := range p.Nodes {
		for _, id := range n.Machine.Running() {
			spec, _ := n.Machine.Spec(id)
			visit(fmt.Sprint(spec.Config["stdout"]), n, id)
		}
	}
}

func (p *composeProject) find(image string) (node *Node, task runtime.TaskID) {
	p.t.Helper()
	p.eachTask(func(other string, n *Node, id runtime.TaskID) {
		if other == image {
			node, task = n, id
		}
	})
	if node == nil {
		p.t.Fatalf("%s is not running, only %q", image, p.running())
	}
	return node, task
}

func (p *composeProject) exit(image string, code int) {
	p.t.Helper()
	n, id := p.find(image)
	p.succeed(nil, n.Machine.Exit(id, runtime.Exit{Code: code}))
	time.Sleep(40 * time.Second) // longer than the first reschedule delay
}

func (p *composeProject) running() string {
	var images []string
	p.eachTask(func(image string, _ *Node, _ runtime.TaskID) { images = append(images, image) })
	slices.Sort(images)
	return strings.Join(images, " ")
}

// want checks the running images, the status of the deployment, and whether health and the job's condition are fine.
func (p *composeProject) want(running, deployment string, fine bool) {
	p.t.Helper()
	job, _, err := p.via.API.Job(p.t.Context(), "shop", api.QueryOptions{})
	p.succeed(job, err)
	o, err := p.via.API.Overview(p.t.Context())
	p.succeed(o, err)

	c := job.JobSummary.Condition
	good := c.Severity == state.JobSeverityOK || c.Severity == state.JobSeverityInfo && !job.Rollout.Ended()
	reported := slices.ContainsFunc(o.Problems, func(x state.Problem) bool { return x.Subject.ID == "shop" })
	if p.running() != running || job.Rollout.Status != deployment || good != fine || reported == fine {
		p.t.Fatalf("got %q, want %q with a %s deployment (fine: %t)\n%+v\n%+v\n%+v", p.running(), running,
			deployment, fine, job.Rollout, c, o.Problems)
	}
}

func TestComposeMigrationPrecedesEachUpdate(t *testing.T) {
	withProject(t, 0, func(p *composeProject) {
		p.apply(migratedShop, 1)
		time.Sleep(time.Minute)
		p.want("db migrate1", state.RolloutRunning, true)
		p.exit("migrate1", 0)
		p.apply(migratedShop, 1)
		p.want("db web1", state.RolloutSuccessful, true)

		p.apply(migratedShop, 2)
		p.want("db migrate2 web1", state.RolloutRunning, true)
		p.exit("migrate2", 1)
		p.succeed(p.via.API.CollectGarbage(p.t.Context()))
		p.want("db web1", state.RolloutFailed, false)

		p.apply(migratedShop, 2)
		p.want("db migrate2 web1", state.RolloutRunning, true)
		p.exit("migrate2", 0)
		p.want("db web2", state.RolloutSuccessful, true)

		p.succeed(p.via.API.StopJob(p.t.Context(), "shop", false, api.WriteOptions{}))
		var stages []string
		for range 20 {
			stages = append(stages, p.running())
			time.Sleep(time.Second)
		}
		if got := slices.Compact(stages); !slices.Equal(got, []string{"db web2", "db", ""}) {
			p.t.Errorf("the job stopped in the stages %q", got)
		}
	})
}

func TestComposeRestartPolicies(t *testing.T) {
	const project = `
  always: {image: always, restart: always}
  limited: {image: limited, restart: "on-failure:1"}
  retried: {image: retried, restart: on-failure}
  unset: {image: unset}`

	withProject(t, 0, func(p *composeProject) {
		p.apply(project)
		p.exit("always", 0)
		p.exit("limited", 1)
		p.exit("retried", 1)
		p.exit("retried", 0)
		p.exit("unset", 0)
		p.want("always limited", state.RolloutSuccessful, true)

		p.exit("limited", 1)
		p.want("always", state.RolloutSuccessful, false)
		p.apply(project)
		p.want("always limited", state.RolloutSuccessful, true)
	})
}

func TestComposeResultsOutlastDeadlinesAndGarbageCollection(t *testing.T) {
	tier.Slow(t, "simulates long waits")
	const project = migratedShop + "\n  seed: {image: seed}"
	withProject(t, 0, func(p *composeProject) {
		p.apply(project, 1)
		time.Sleep(11 * time.Minute)
		p.want("db migrate1 seed", state.RolloutRunning, true)
		p.exit("migrate1", 0)
		p.exit("seed", 1)

		p.succeed(p.via.API.CollectGarbage(p.t.Context()))
		time.Sleep(time.Minute)
		p.want("db web1", state.RolloutSuccessful, false)
		p.apply(project+"\n  more: {image: more}", 1)
		p.want("db more seed web1", state.RolloutSuccessful, true)
	})
}

func TestComposeFailedDeploymentRepeatsNothing(t *testing.T) {
	const project = `
  seed: {image: seed%d}
  db:
    image: db%d
    restart: always
    healthcheck: {test: [CMD, exit, "%d"], start_period: 1m}
    deploy: {update_config: {order: stop-first}}`

	tier.Slow(t, "simulates long waits")
	withProject(t, 0, func(p *composeProject) {
		p.apply(project, 1, 1, 0)
		p.exit("seed1", 0)
		p.apply(project, 2, 2, 1)
		p.exit("seed2", 0)
		p.want("db2", state.RolloutRunning, true)

		_, db := p.find("db2")
		time.Sleep(15 * time.Minute)
		p.want("db2", state.RolloutFailed, false)
		p.apply(project, 2, 2, 1)
		if _, now := p.find("db2"); now != db || p.running() != "db2" || p.Starts() != 1 {
			p.t.Errorf("tasks were started again: %s", p.running())
		}

		p.apply(project, 3, 3, 0)
		p.exit("seed3", 0)
		p.want("db3", state.RolloutSuccessful, true)
	})
}

func TestComposeServicesAreHealed(t *testing.T) {
	tier.Slow(t, "simulates long waits")
	for name, disrupt := range map[string]func(p *composeProject, n *Node){
		"reboot": func(_ *composeProject, n *Node) { n.Die(); n.Restart() },
		"death":  func(_ *composeProject, n *Node) { n.Die() },
		"drain": func(p *composeProject, n *Node) {
			drain := api.DrainRequest{DrainSpec: &api.DrainSpec{Deadline: time.Hour}}
			p.succeed(p.via.API.DrainNode(p.t.Context(), n.ID(), drain, api.WriteOptions{}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			withProject(t, 4, func(p *composeProject) {
				p.apply(migratedShop, 1)
				p.exit("migrate1", 0)
				n, _ := p.find("web1")
				disrupt(p, n)
				time.Sleep(45 * time.Second)
				p.exit("web1", 1) // as if its database were not back yet
				time.Sleep(time.Minute)
				p.want("db web1", state.RolloutSuccessful, true)

				p.apply(migratedShop, 2)
				p.exit("migrate2", 1)
				n, _ = p.find("web1")
				disrupt(p, n)
				time.Sleep(5 * time.Minute)
				p.want("db web1", state.RolloutFailed, false)
			})
		})
	}
}

func TestComposeServiceThatExitsWithItsNodeReturns(t *testing.T) {
	withProject(t, 0, func(p *composeProject) {
		p.apply(" {web: {image: web}}")
		n, id := p.find("web")
		p.succeed(nil, n.Machine.Exit(id, runtime.Exit{}))
		time.Sleep(time.Second)
		n.Die()
		n.Restart()
		time.Sleep(time.Minute)
		p.want("web", state.RolloutSuccessful, true)

		n.Machine.Lose(id)
		time.Sleep(3 * time.Minute) // health reports the crash for a while
		p.want("web", state.RolloutSuccessful, true)
	})
}

func TestComposeServicesOfOneGroupExitSeparately(t *testing.T) {
	withProject(t, 0, func(p *composeProject) {
		p.oneGroup = true
		p.apply(migratedShop+"\n  seed: {image: seed}", 1)
		p.exit("migrate1", 0)
		p.exit("seed", 0)
		p.want("db web1", state.RolloutSuccessful, true)

		_, db := p.find("db")
		p.exit("web1", 1)
		p.want("db", state.RolloutSuccessful, false)
		if _, now := p.find("db"); now != db {
			p.t.Error("the allocation was replaced")
		}

		p.apply(migratedShop+"\n  seed: {image: seed}", 1)
		p.exit("migrate1", 0)
		p.want("db seed web1", state.RolloutSuccessful, true)
	})
}
