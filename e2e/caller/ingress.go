package caller

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
)

// Result is the outcome of one request to an ingress.
type Result struct {
	Sent    time.Time
	Latency time.Duration
	Alloc   string // the allocation that responded
	Err     error
}

// Get sends one request for a host name to the ingress at addr, over a new connection.
func Get(ctx context.Context, addr, host string) Result {
	sent := time.Now()
	reply, err := testbed.GetVia(ctx, &http.Transport{DisableKeepAlives: true}, addr, host)
	return Result{Sent: sent, Latency: time.Since(sent), Alloc: reply.Alloc, Err: err}
}

// Load sends requests for a host name to the ingress at each address in turn, until ctx is done. It keeps its rate
// whether or not earlier requests have completed. It calls record with each result, never concurrently, and returns
// when all requests have completed or timed out.
func Load(ctx context.Context, addrs []string, host string, perSecond int, record func(Result)) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	defer wg.Wait()
	interval := time.Second / time.Duration(perSecond)
	for sent, due := 0, time.Now(); pause.For(ctx, time.Until(due)) == nil; sent++ {
		due = due.Add(interval)
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
			defer cancel()
			r := Get(ctx, addrs[sent%len(addrs)], host)
			mu.Lock()
			defer mu.Unlock()
			record(r)
		})
	}
}
