package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
)

// The scaling block of autoscaledJob.
const (
	minCount, maxCount = 2, 4
	requestsPerAlloc   = 4
)

// Request rates of autoscaledJob, per second.
const (
	lowRate       = 4  // needs fewer than minCount allocations
	mediumRate    = 11 // needs 3
	highRate      = 15 // needs maxCount
	excessiveRate = 24 // needs more than maxCount
)

// A varying rate lasts between these times. Scaling takes about 8 seconds, so most rates change the count.
const minRateLength, maxRateLength = 4 * time.Second, 16 * time.Second

// autoscaledJob is a service that scales with its requests. It is not part of the job mix, whose counts the model
// determines.
func autoscaledJob() *job {
	return &job{namespace: api.DefaultNamespace, id: "search", kind: service, host: "search.example.com",
		count: minCount, file: fmt.Sprintf(`
group "g" {
  [[template "service" .]]
  scaling {
    min = %d
    max = %d
    policy {
      requests = %d
      cooldown = "2s"
    }
  }
  task "main" {
    [[.Container]]
    [[template "task" .]]
    env {
      [[template "server" .]]
      WARM_UP = "1s"
    }
  }
}`, minCount, maxCount, requestsPerAlloc)}
}

// load schedules the requests to autoscaledJob. Their rate varies during a round's operations and faults, and is steady
// while the cluster converges. There are none between rounds.
type load struct {
	mu          sync.Mutex
	rate        int
	mustSucceed bool       // no fault can explain a failed request
	rand        *rand.Rand // nil while the rate is steady
	nextChange  time.Time
}

// vary starts changing the rate at random.
func (l *load) vary(r *rand.Rand, mustSucceed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rand, l.nextChange, l.mustSucceed = r, time.Now(), mustSucceed
}

// hold sets a steady rate.
func (l *load) hold(rate int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rand, l.rate = nil, rate
}

func (l *load) setMustSucceed(value bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mustSucceed = value
}

// current returns the rate, and whether a request that is sent now must succeed.
func (l *load) current() (rate int, mustSucceed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.rand != nil && !time.Now().Before(l.nextChange) {
		l.rate = pick(l.rand, []int{lowRate, lowRate, mediumRate, highRate, excessiveRate})
		l.nextChange = time.Now().Add(minRateLength + upTo(l.rand, maxRateLength-minRateLength))
	}
	return l.rate, l.mustSucceed
}

// steadyRates returns the rate at which the cluster converges in this round, and the rate that follows. They alternate,
// so the job grows in the converged cluster of one round and shrinks in that of the next.
func (m *model) steadyRates() (first, second int) {
	if m.round%2 == 0 {
		return lowRate, highRate
	}
	return highRate, lowRate
}

// stepLoad changes the load on a converged cluster, and waits until the job has scaled. No request may fail meanwhile.
func (m *model) stepLoad(ctx context.Context, rate int) error {
	m.log("load on %s: %d requests per second", m.autoscaled.id, rate)
	start := time.Now()
	m.load.setMustSucceed(true)
	m.load.hold(rate)
	var v *view
	if err := m.eventually(ctx, func() (err error) {
		if v, err = m.observe(ctx); err != nil {
			return err
		}
		return countFollowsLoad(ctx, m, v)
	}); err != nil {
		return fmt.Errorf("I16: %w", err)
	}
	m.log("%s has %d allocations after %s", m.autoscaled.id, len(v.processesOf(m.autoscaled)),
		time.Since(start).Round(time.Second))
	return nil
}

// releaseAutoscaled submits a new release of autoscaledJob, whose deployment overlaps with scaling.
func releaseAutoscaled(ctx context.Context, m *model, _ *rand.Rand) error {
	s := spec{Release: m.nextID()}
	m.log("job run %s %+v", m.autoscaled.id, s)
	return m.submit(ctx, m.autoscaled, s)
}

// countFollowsLoad checks I16. The rate must be steady.
func countFollowsLoad(ctx context.Context, m *model, v *view) error {
	j, want := m.autoscaled, minCount
	rate, _ := m.load.current()
	if rate == highRate {
		want = maxCount
	}
	processes := v.processesOf(j)
	if len(processes) != want {
		return fmt.Errorf("job %s has %d processes at %d requests per second, want %d", j.id, len(processes), rate,
			want)
	}
	for _, p := range processes {
		if err := m.checkProcess(j, p, j.spec, v); err != nil {
			return fmt.Errorf("%s %w", m.describe(p), err)
		}
	}
	return m.checkRegistrations(ctx, j, v)
}

// withinBounds checks I17. The scaling events show the counts between two calls.
func withinBounds(ctx context.Context, m *model) error {
	j := m.autoscaled
	for _, p := range m.processesOf(j) {
		if atoiOrZero(p.Env["NOMAD_ALLOC_INDEX"]) >= maxCount {
			return fmt.Errorf("I17: %s is running, but the job's max is %d", m.describe(p), maxCount)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	status, _, err := m.cluster.API(m.nextNode()).JobScaleStatus(ctx, j.id, j.query())
	if err != nil {
		return nil // a fault has made the API unreachable
	}
	g := status.TaskGroups["g"]
	counts := []int{g.Desired}
	for _, e := range g.Events {
		counts = append(counts, e.Count)
	}
	if slices.Min(counts) < minCount || slices.Max(counts) > maxCount {
		return fmt.Errorf("I17: job %s has had the counts %v, want %d to %d: %+v", j.id, counts, minCount, maxCount,
			g.Events)
	}
	return nil
}

// loadSucceeds sends the load to each node's ingress in turn, and checks I18. It does not wait for a response before it
// sends the next request, and returns only when a request has failed or the round has ended.
func loadSucceeds(ctx context.Context, m *model) error {
	g, ctx := errgroup.WithContext(ctx)
	for sent, due := 0, time.Now(); pause.For(ctx, time.Until(due)) == nil; sent++ {
		rate, mustSucceed := m.load.current()
		if rate == 0 {
			break
		}
		due = due.Add(time.Second / time.Duration(rate))
		n := m.nodes[sent%len(m.nodes)]
		g.Go(func() error {
			err := m.sendRequest(ctx, n, m.autoscaled.host, requestTimeout)
			if err == nil || !mustSucceed || ctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("I18: a request for %s at %s failed: %w", m.autoscaled.host, n.name, err)
		})
	}
	return g.Wait()
}

// sendRequest sends one request to a node's ingress, and returns an error unless it succeeds.
func (m *model) sendRequest(ctx context.Context, n *node, host string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	// PUT requests with this path change nothing, and unlike GET requests are not repeated if a backend aborts them.
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, "http://"+host+"/failing/false", nil)
	if err != nil {
		return err
	}
	resp, err := m.cluster.Ingress(n.index).RoundTrip(req)
	if err != nil {
		return err
	}
	_ = resp.Body.Close() // only the status matters
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return nil
}
