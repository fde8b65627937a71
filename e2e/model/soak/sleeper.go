package soak

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
)

const (
	sleeperHost = "nap.example.com"
	// maxSleeperGap is the longest time between two requests. The service falls asleep after about half of it, so
	// requests find it awake, falling asleep and asleep.
	maxSleeperGap = 12 * time.Second
	// sleeperTimeout allows for starting a container on a busy machine.
	sleeperTimeout = time.Minute
)

// sleeperJob is a service that scales to zero. It is not part of the job mix, whose counts the model determines.
func sleeperJob() *job {
	return &job{namespace: api.DefaultNamespace, id: "nap", kind: service, host: sleeperHost, file: `
group "g" {
  [[template "service" .]]
  scaling {
    min = 0
    max = 1
    policy {
      requests = 100
      idle     = "1s"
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

// sleeper schedules the requests to sleeperJob. There are none while the cluster converges, so that it falls asleep.
type sleeper struct {
	mu   sync.Mutex
	rand *rand.Rand // nil while there are no requests
	next time.Time
}

func (s *sleeper) begin(seed uint64, round int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rand, s.next = rand.New(rand.NewPCG(seed, uint64(round))), time.Now()
}

func (s *sleeper) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rand = nil
}

// due returns the node that gets the next request, if one is due.
func (s *sleeper) due(nodes int) (node int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.rand == nil || time.Now().Before(s.next) {
		return 0, false
	}
	s.next = time.Now().Add(time.Duration(s.rand.Int64N(int64(maxSleeperGap))))
	return s.rand.IntN(nodes), true
}

func (m *model) submitSleeper(ctx context.Context) error {
	j := sleeperJob()
	j.count = 1
	if err := m.submit(ctx, j, spec{}); err != nil {
		return fmt.Errorf("run job %s: %w", j.id, err)
	}
	return nil
}

// sleeperResponds checks I15. In a round with faults it sends the requests too, but a fault may fail them.
func sleeperResponds(ctx context.Context, m *model) error {
	node, ok := m.sleeper.due(len(m.nodes))
	if !ok {
		return nil
	}
	err := m.sendRequest(ctx, m.nodes[node], sleeperHost, sleeperTimeout)
	if err == nil || m.faulty || ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("I15: a request for %s at %s failed: %w", sleeperHost, m.nodes[node].name, err)
}

// sleeperSleeps checks I14.
func sleeperSleeps(ctx context.Context, m *model, v *view) error {
	j := sleeperJob()
	if n := len(v.processesOf(j)); n > 0 {
		return fmt.Errorf("job %s is idle, but has %d processes", j.id, n)
	}
	return m.try(ctx, func(ctx context.Context, c *api.Client) error {
		stored, _, err := c.Job(ctx, j.id, j.query())
		if err == nil && !stored.JobSummary.Summary["g"].Sleeping {
			err = fmt.Errorf("job %s has no process, but is not sleeping", j.id)
		}
		return err
	})
}
