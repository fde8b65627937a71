package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/caller"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/state"
)

// serving is a herd whose services change while they are used.
type serving struct {
	h     *testbed.Testbed
	via   *testbed.Node
	image string // argument of the examples that makes them containers, or plain programs without root
}

// TestServiceGoesOn: whoever uses a service notices neither a roll-out, good or bad, nor a drain.
func TestServiceGoesOn(t *testing.T) {
	o := testbed.Options{Servers: 1, Clients: 2, Driver: testbed.DriverExec}
	s := &serving{image: "program=" + env.hello}
	if testbed.OuterUID() == 0 {
		o.Driver, s.image = testbed.DriverContainerd, "image=file://"+helloImage(t)
	}
	s.h = form(t, o)
	s.via = s.h.Nodes[0]
	t.Run("a new version with a canary", s.rollout)
	t.Run("a drain", s.drain)
	t.Run("a version that crashes", s.crash)
	t.Run("a database with a volume", s.database)
	t.Run("requests from outside", s.ingress) // which leaves a dead machine
}

// healthy waits until a job's newest version has arrived.
func (s *serving) healthy(t *testing.T, job string) {
	t.Helper()
	eventually(t, 15*time.Second, "version of "+job, func(ctx context.Context) error {
		d, _, err := s.via.API.JobDeployment(ctx, job, api.QueryOptions{})
		if err == nil && d.Status != state.RolloutSuccessful {
			err = fmt.Errorf("its roll-out is %s", d.Status)
		}
		return err
	})
}

// underLoad does something while 200 requests a second come in, none of which may fail.
func (s *serving) underLoad(t *testing.T, job string, do func()) caller.Tally {
	t.Helper()
	c, err := caller.Start(t.Context(), s.via.API, job, 200)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Stop()
	do()
	got := c.Stop()
	t.Logf("%+v", got)
	if got.Failed > 0 || got.Asked < 200 {
		t.Errorf("%d of %d requests failed: %v", got.Failed, got.Asked, got.Why)
	}
	return got
}

func (s *serving) rollout(t *testing.T) {
	const file = "../examples/rollout.nomad.hcl"
	command(t, s.via, 0, "job", "run", "--var", s.image, file)
	s.healthy(t, "rollout")
	got := s.underLoad(t, "rollout", func() {
		says(t, command(t, s.via, 0, "job", "run", "--var", s.image, "--var", "version=2", file),
			"The canaries of version 1 are healthy", "drover job promote rollout")
		says(t, command(t, s.via, 0, "job", "promote", "rollout"), "All 3 allocations are running")
		out := command(t, s.via, 1, "job", "run", "--var", s.image, "--var", "version=3", "--var", "crash=100ms", file)
		says(t, out, "Version 2 failed", "exit code 1", "last output of task", "out of luck",
			"3 healthy allocations now: 3 of version 3")
	})
	if got.Versions["1"] == 0 || got.Versions["2"] == 0 || got.Versions["3"] > 0 || got.Fewest < 3 {
		t.Errorf("answers by version: %v, at the worst time %d allocations served", got.Versions, got.Fewest)
	}
	command(t, s.via, 0, "job", "stop", "--purge", "rollout")
}

func (s *serving) drain(t *testing.T) {
	command(t, s.via, 0, "job", "run", "--var", s.image, "../examples/drain.nomad.hcl")
	s.healthy(t, "drain")
	from := s.h.Nodes[1]
	got := s.underLoad(t, "drain", func() {
		says(t, command(t, s.via, 0, "node", "drain", from.Name), "Node "+from.Name+" is empty")
	})
	if got.Fewest < 4 {
		t.Errorf("at the worst time %d of 4 allocations served", got.Fewest)
	}
	eventually(t, 5*time.Second, "every allocation answers elsewhere", answers("drain", 4, s.via, from))
	command(t, s.via, 0, "node", "eligibility", "--enable", from.Name)
	command(t, s.via, 0, "job", "stop", "--purge", "drain")
}

// crash is about a version that runs for a moment, without canaries: it may take one of four places.
func (s *serving) crash(t *testing.T) {
	w := work{id: "crash", copies: 4, group: never + `shutdown_delay = "500ms" # callers learn to go elsewhere
    update {
      max_parallel      = 1
      max_surge         = 0
      min_healthy_time  = "3s"
      progress_deadline = "0s"
      auto_revert       = true
    }
    `}
	if image, ok := strings.CutPrefix(s.image, "image=file://"); ok {
		w.image = image
	}
	command(t, s.via, 0, "job", "run", w.file(t))
	s.healthy(t, "crash")
	w.env = map[string]string{"HELLO_CRASH": "500ms", "HELLO_VERSION": "2"}
	got := s.underLoad(t, "crash", func() {
		says(t, command(t, s.via, 1, "job", "run", w.file(t)), "Version 1 failed", "exit code 1",
			"version 0 was restored", "out of luck",
			"4 healthy allocations now: 4 of version 2")
	})
	if got.Fewest < 3 || got.Versions["2"] > 0 {
		t.Errorf("answers by version: %v, at the worst time %d of 4 allocations served", got.Versions, got.Fewest)
	}
	command(t, s.via, 0, "job", "stop", "--purge", "crash")
}

// database is about data that outlives its node's restart and follows its volume to another node.
func (s *serving) database(t *testing.T) {
	home, next := s.h.Nodes[1], s.h.Nodes[2]
	started := func(times int, on *testbed.Node) {
		t.Helper()
		eventually(t, 20*time.Second, fmt.Sprintf("start %d", times), func(ctx context.Context) error {
			out, err := s.via.Drover(ctx, "job", "logs", "ledger")
			if err == nil && !strings.Contains(out, fmt.Sprintf("started %d times", times)) {
				err = fmt.Errorf("it says %q", out)
			}
			return err
		})
		says(t, command(t, s.via, 0, "volume", "status", "ledger"), "ledger.db[0]", on.Name)
	}
	says(t, command(t, s.via, 0, "volume", "create", "ledger", "--node", home.Name), "is on node "+home.Name)
	command(t, s.via, 0, "job", "run", "../examples/database.nomad.hcl")
	started(1, home)
	for _, step := range []func() error{home.PowerOff, home.Boot, home.StartAgent} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
	started(2, home)
	says(t, command(t, s.via, 1, "volume", "move", "ledger", "--to", next.Name), "ledger.db[0]", "job stop ledger")
	command(t, s.via, 0, "job", "stop", "ledger")
	says(t, command(t, s.via, 0, "volume", "move", "ledger", "--to", next.Name), "is on node "+next.Name)
	command(t, s.via, 0, "job", "start", "ledger")
	started(3, next)
	command(t, s.via, 0, "job", "stop", "--purge", "ledger")
	command(t, s.via, 0, "volume", "delete", "ledger")
}
