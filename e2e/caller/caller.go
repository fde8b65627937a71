package caller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"sync"
	"syscall"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// requestTimeout limits one request. It is longer than a busy host needs, and longer than a user would wait.
	requestTimeout = 5 * time.Second
	// maxRounds is how many times a request tries every known address before it fails.
	maxRounds = 3
)

// Stats summarizes the outcome of the requests.
type Stats struct {
	Requests int
	Refused  int            // refused connections, after which the next address was tried
	Failed   int            // requests that no address accepted, or that failed after connecting
	FirstErr error          // error of the first failed request
	Versions map[string]int // number of responses by program version
	MinAddrs int            // smallest number of healthy addresses seen
}

// Caller sends requests to the healthy allocations of a job in turn, each over a new connection.
type Caller struct {
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu    sync.Mutex
	addrs []string
	next  int
	stats Stats
}

// Start starts sending perSecond requests per second. The job must already have a healthy allocation. Like a proxy, the
// Caller watches the addresses through an agent.
func Start(ctx context.Context, agent *api.Client, job string, perSecond int) (*Caller, error) {
	ctx, cancel := context.WithCancel(ctx)
	c := &Caller{cancel: cancel, stats: Stats{Versions: map[string]int{}}}
	index, err := c.refresh(ctx, agent, job, 0)
	if err == nil && len(c.addrs) == 0 {
		err = fmt.Errorf("job %s has no healthy allocation", job)
	}
	if err != nil {
		cancel()
		return nil, err
	}
	c.stats.MinAddrs = len(c.addrs)
	c.wg.Go(func() {
		for ctx.Err() == nil {
			if index, err = c.refresh(ctx, agent, job, index); err != nil {
				_ = pause.For(ctx, 50*time.Millisecond) // the loop condition checks ctx
			}
		}
	})
	c.wg.Go(func() { c.run(ctx, perSecond) })
	return c, nil
}

// refresh waits for the job's allocations to change after an index, updates the addresses and returns the new index.
func (c *Caller) refresh(ctx context.Context, agent *api.Client, job string, after uint64) (uint64, error) {
	allocs, meta, err := agent.JobAllocations(ctx, job, api.QueryOptions{Index: after, Wait: 10 * time.Second})
	if err != nil {
		return after, err
	}
	var addrs []string
	for _, a := range testbed.Live(allocs) {
		if len(a.Ports) > 0 && a.Health == state.HealthHealthy {
			addrs = append(addrs, net.JoinHostPort(a.Ports[0].HostIP, fmt.Sprint(a.Ports[0].HostPort)))
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.addrs = addrs
	c.stats.MinAddrs = min(c.stats.MinAddrs, len(addrs))
	return meta.Index, nil
}

// run sends requests at a steady rate, whether or not earlier ones have completed.
func (c *Caller) run(ctx context.Context, perSecond int) {
	t := time.NewTicker(time.Second / time.Duration(perSecond))
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
			c.wg.Go(func() { c.send(context.WithoutCancel(ctx)) }) // a started request must complete and be counted
		}
	}
}

// send sends one request. If an address refuses the connection, it tries the next one.
func (c *Caller) send(ctx context.Context) {
	version := ""
	refused := 0
	err := errors.New("no healthy address")
	for {
		addr, known := c.nextAddress()
		if refused >= maxRounds*known {
			break
		}
		if version, err = c.get(ctx, addr); !errors.Is(err, syscall.ECONNREFUSED) {
			break
		}
		refused++
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stats.Requests++
	c.stats.Refused += refused
	if err == nil {
		c.stats.Versions[version]++
		return
	}
	c.stats.Failed++
	if c.stats.FirstErr == nil {
		c.stats.FirstErr = fmt.Errorf("request %d: %w", c.stats.Requests, err)
	}
}

// nextAddress returns the next address to try and the number of known addresses.
func (c *Caller) nextAddress() (string, int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.addrs) == 0 {
		return "", 0
	}
	c.next++
	return c.addrs[c.next%len(c.addrs)], len(c.addrs)
}

func (c *Caller) get(ctx context.Context, addr string) (version string, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	reply, err := testbed.GetVia(ctx, &http.Transport{DisableKeepAlives: true}, addr, "")
	return reply.Version, err
}

// Stats returns the results so far.
func (c *Caller) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.stats
	t.Versions = maps.Clone(t.Versions)
	return t
}

// Stop stops sending, waits for outstanding requests and returns the results.
func (c *Caller) Stop() Stats {
	c.cancel()
	c.wg.Wait()
	return c.Stats()
}
