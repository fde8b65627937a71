package caller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"sync"
	"syscall"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// patience is how long one request may take: longer than a busy machine needs, and than a user waits.
	patience = 5 * time.Second
	// rounds is how often a request tries every address that there is before it gives up.
	rounds = 3
)

// Tally is what became of the requests.
type Tally struct {
	Asked    int
	Refused  int            // addresses that refused a connection, so that the next one was asked
	Failed   int            // requests that nobody accepted, or that broke after somebody had
	Why      error          // of the first that failed
	Versions map[string]int // answers by the version of the program
	Fewest   int            // addresses that there were at the worst time
}

// Caller asks the healthy allocations of a job in turn, over a new connection each time.
type Caller struct {
	client *http.Client
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu    sync.Mutex
	addrs []string
	next  int
	tally Tally
}

// Start begins to ask that many times a second, once the job has an allocation that serves. An agent tells the
// addresses: they are watched as a proxy would.
func Start(ctx context.Context, agent *api.Client, job string, perSecond int) (*Caller, error) {
	ctx, cancel := context.WithCancel(ctx)
	c := &Caller{cancel: cancel, tally: Tally{Versions: map[string]int{}}}
	c.client = &http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
	index, err := c.learn(ctx, agent, job, 0)
	if err == nil && len(c.addrs) == 0 {
		err = fmt.Errorf("job %s has no healthy allocation", job)
	}
	if err != nil {
		cancel()
		return nil, err
	}
	c.tally.Fewest = len(c.addrs)
	c.wg.Go(func() {
		for ctx.Err() == nil {
			if index, err = c.learn(ctx, agent, job, index); err != nil {
				_ = pause.For(ctx, 50*time.Millisecond) // ctx is looked at next
			}
		}
	})
	c.wg.Go(func() { c.knock(ctx, perSecond) })
	return c, nil
}

// learn waits for news of the job's allocations after an index, and notes where to ask.
func (c *Caller) learn(ctx context.Context, agent *api.Client, job string, after uint64) (uint64, error) {
	allocs, meta, err := agent.JobAllocations(ctx, job, api.QueryOptions{Index: after, Wait: 10 * time.Second})
	if err != nil {
		return after, err
	}
	var addrs []string
	for _, x := range allocs {
		if x.DesiredStatus == state.DesiredRun && x.ClientStatus == state.ClientRunning && len(x.Ports) > 0 &&
			x.Health == state.HealthHealthy {
			addrs = append(addrs, net.JoinHostPort(x.Ports[0].HostIP, fmt.Sprint(x.Ports[0].HostPort)))
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.addrs = addrs
	c.tally.Fewest = min(c.tally.Fewest, len(addrs))
	return meta.Index, nil
}

// knock sends requests at a steady rate, whether earlier ones have been answered or not.
func (c *Caller) knock(ctx context.Context, perSecond int) {
	t := time.NewTicker(time.Second / time.Duration(perSecond))
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
			c.wg.Go(func() { c.ask(context.WithoutCancel(ctx)) }) // what has begun is counted
		}
	}
}

// ask sends one request, to the next address when one refuses the connection.
func (c *Caller) ask(ctx context.Context) {
	version := ""
	refused := 0
	err := errors.New("there is no address to ask")
	for {
		addr, known := c.address()
		if refused >= rounds*known {
			break
		}
		if version, err = c.get(ctx, addr); !errors.Is(err, syscall.ECONNREFUSED) {
			break
		}
		refused++
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tally.Asked++
	c.tally.Refused += refused
	if err == nil {
		c.tally.Versions[version]++
		return
	}
	c.tally.Failed++
	if c.tally.Why == nil {
		c.tally.Why = fmt.Errorf("request %d: %w", c.tally.Asked, err)
	}
}

// address is whom to ask next, and of how many.
func (c *Caller) address() (string, int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.addrs) == 0 {
		return "", 0
	}
	c.next++
	return c.addrs[c.next%len(c.addrs)], len(c.addrs)
}

func (c *Caller) get(ctx context.Context, addr string) (version string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/", nil)
	if err != nil {
		return "", err
	}
	res, err := c.client.Do(req)
	if err != nil {
		return "", err
	}
	defer func() { _ = res.Body.Close() }() // read to its end
	var answer struct{ Version string }
	return answer.Version, json.NewDecoder(io.LimitReader(res.Body, 1<<16)).Decode(&answer)
}

// Tally is the count so far.
func (c *Caller) Tally() Tally {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.tally
	t.Versions = maps.Clone(t.Versions)
	return t
}

// Stop ends the asking, waits for the last answers, and returns the count.
func (c *Caller) Stop() Tally {
	c.cancel()
	c.wg.Wait()
	return c.Tally()
}
