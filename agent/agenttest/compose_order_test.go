package agenttest

import (
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// globalShop takes the tag of its images.
const globalShop = `
  init: {image: init%[1]d, deploy: {mode: global}}
  web:
    image: web%[1]d
    deploy: {mode: global}
    depends_on: {init: {condition: service_completed_successfully}}`

// checkedShop takes the exit code of the health check, and the tag of web.
const checkedShop = `
  db: {image: db%[1]d, healthcheck: {test: [CMD, exit, "%[1]d"]}}
  migrate: {image: migrate, depends_on: {db: {condition: service_healthy}}}
  web: {image: web%[2]d, depends_on: {migrate: {condition: service_completed_successfully}}}`

func (p *composeProject) drain(n *Node) {
	drain := api.DrainRequest{DrainSpec: &api.DrainSpec{Deadline: time.Hour}}
	p.succeed(p.via.API.DrainNode(p.t.Context(), n.ID(), drain, api.WriteOptions{}))
	time.Sleep(time.Minute)
}

func TestComposeGlobalOrderOnNewNode(t *testing.T) {
	tier.Slow(t, "simulates long waits")
	withProject(t, 0, func(p *composeProject) {
		p.apply(globalShop, 1)
		p.exit("init1", 0)

		p.Add(false).Start()
		time.Sleep(30 * time.Second)
		p.want("init1 web1", state.RolloutSuccessful, true)
		p.exit("init1", 0)
		p.want("web1 web1", state.RolloutSuccessful, true)

		p.exit("web1", 1)
		p.want("web1", state.RolloutSuccessful, false)
	})
}

func TestComposeGlobalUpdateSkipsDrainedNode(t *testing.T) {
	tier.Slow(t, "simulates long waits")
	withProject(t, 2, func(p *composeProject) {
		p.apply(globalShop, 1)
		p.exit("init1", 0)
		p.exit("init1", 0)
		p.drain(p.Nodes[2])

		p.apply(globalShop, 2)
		p.exit("init2", 0)
		p.want("web2", state.RolloutSuccessful, true)
	})
}

func TestComposeGlobalResultNeedsNoRoom(t *testing.T) {
	const project = `
  init: {image: init, mem_reservation: %[1]dm, deploy: {mode: global}}
  web:
    image: web
    mem_reservation: %[1]dm
    deploy: {mode: global}
    depends_on: {init: {condition: service_completed_successfully}}`

	tier.Slow(t, "simulates long waits")
	withProject(t, 0, func(p *composeProject) {
		n, _, err := p.via.API.Node(p.t.Context(), p.via.ID(), api.QueryOptions{})
		p.succeed(n, err)
		p.apply(project, n.Resources.MemoryMB*6/10)
		p.exit("init", 0)
		p.want("web", state.RolloutSuccessful, true)
	})
}

func TestComposeUpdateWaitsForIndirectDependency(t *testing.T) {
	tier.Slow(t, "simulates long waits")
	withProject(t, 0, func(p *composeProject) {
		p.apply(checkedShop, 0, 1)
		p.exit("migrate", 0)
		p.apply(checkedShop+"\n  more: {image: more, depends_on: [migrate]}", 1, 2)
		p.want("db1 web1", state.RolloutRunning, true)
	})
}

func TestComposeUnhealthyDependencyFailsDeployment(t *testing.T) {
	tier.Slow(t, "simulates long waits")
	withProject(t, 0, func(p *composeProject) {
		p.apply(checkedShop, 1, 1)
		time.Sleep(2 * time.Minute)
		p.want("db1", state.RolloutFailed, false)
	})
}

func TestComposeServerCannotComplete(t *testing.T) {
	tier.Slow(t, "simulates long waits")
	withProject(t, 0, func(p *composeProject) {
		p.apply(checkedShop, 0, 1)
		p.exit("migrate", 0)
		p.exit("db0", 0)
		p.want("web1", state.RolloutSuccessful, false)

		p.apply(checkedShop, 0, 1)
		p.want("db0 web1", state.RolloutSuccessful, true)
	})
}

func TestComposeExitedTaskDoesNotBecomeHealthy(t *testing.T) {
	tier.Slow(t, "simulates long waits")
	withProject(t, 0, func(p *composeProject) {
		p.apply(" {web: {image: web, deploy: {update_config: {monitor: 31s}}}}")
		p.exit("web", 1)
		p.want("", state.RolloutFailed, false)
	})
}

func TestComposeWaitingServiceIsHealedWithoutStableVersion(t *testing.T) {
	tier.Slow(t, "simulates long waits")
	for name, disrupt := range map[string]func(*composeProject, *Node){
		"death": func(_ *composeProject, n *Node) { n.Die() },
		"drain": (*composeProject).drain,
	} {
		t.Run(name, func(t *testing.T) {
			withProject(t, 4, func(p *composeProject) {
				p.apply(migratedShop+"\n  seed: {image: seed}", 1)
				p.exit("seed", 1)
				p.exit("migrate1", 0)
				p.apply(migratedShop, 2)
				p.exit("migrate2", 1)

				n, _ := p.find("web1")
				disrupt(p, n)
				time.Sleep(5 * time.Minute)
				p.want("db web1", state.RolloutFailed, false)
				if now, _ := p.find("web1"); now == n {
					p.t.Error("web has not moved")
				}
			})
		})
	}
}

func TestComposeRollbackRepeatsNoMigration(t *testing.T) {
	const project = `
  migrate: {image: migrate%[1]d}
  web:
    image: web%[1]d
    restart: always
    healthcheck: {test: [CMD, exit, "%[2]d"]}
    deploy: {update_config: {failure_action: rollback, order: stop-first}}
    depends_on: {migrate: {condition: service_completed_successfully}}`

	tier.Slow(t, "simulates long waits")
	withProject(t, 0, func(p *composeProject) {
		p.apply(project, 1, 0)
		p.exit("migrate1", 0)
		p.apply(project, 2, 1)
		p.exit("migrate2", 0)
		time.Sleep(12 * time.Minute)
		p.want("web1", state.RolloutFailed, false)
	})
}

func TestComposeResultOutlastsItsNodeAndLeader(t *testing.T) {
	tier.Slow(t, "simulates long waits")
	withProject(t, 4, func(p *composeProject) {
		p.apply(migratedShop, 1)
		n, id := p.find("migrate1")
		p.drain(n)
		p.succeed(nil, n.Machine.Exit(id, runtime.Exit{})) // the drain has let it finish
		time.Sleep(time.Minute)

		node := n.ID()
		n.Die()
		time.Sleep(5 * time.Minute)
		p.succeed(p.via.API.RemoveNode(p.t.Context(), node, api.WriteOptions{}))
		p.succeed(p.via.API.CollectGarbage(p.t.Context()))
		p.via.Crash()
		p.via.Restart()
		time.Sleep(time.Minute)
		p.apply(migratedShop, 1)
		p.want("db web1", state.RolloutSuccessful, true)
	})
}

func TestComposeRetryWaitsForItsDependency(t *testing.T) {
	tier.Slow(t, "simulates long waits")
	withProject(t, 0, func(p *composeProject) {
		p.apply(checkedShop, 0, 1)
		p.exit("migrate", 1)
		p.apply(checkedShop, 1, 1)
		if got := p.running(); got != "db1" {
			p.t.Errorf("got %q, want only the database", got)
		}
	})
}

func TestComposeFailedMigrationDoesNotFallBack(t *testing.T) {
	const project = `
  migrate: {image: migrate%d, deploy: {update_config: {failure_action: rollback}}}
  web: {image: web, depends_on: {migrate: {condition: service_completed_successfully}}}`

	tier.Slow(t, "simulates long waits")
	withProject(t, 0, func(p *composeProject) {
		p.apply(project, 1)
		p.exit("migrate1", 0)
		p.apply(project, 2)
		p.exit("migrate2", 1)
		p.want("web", state.RolloutFailed, false)
	})
}

func TestComposeExitedReplicaDoesNotBlockDrain(t *testing.T) {
	tier.Slow(t, "simulates long waits")
	withProject(t, 2, func(p *composeProject) {
		p.apply(" {worker: {image: worker, deploy: {replicas: 2, update_config: {order: stop-first}}}}")
		p.exit("worker", 0)

		n, _ := p.find("worker")
		p.drain(n)
		if now, _ := p.find("worker"); now == n {
			p.t.Error("the other replica has not moved")
		}
	})
}
