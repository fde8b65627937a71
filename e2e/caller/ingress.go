package caller

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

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
	r := Result{Sent: time.Now()}
	r.Alloc, r.Err = respondingAlloc(ctx, addr, host)
	r.Latency = time.Since(r.Sent)
	return r
}

func respondingAlloc(ctx context.Context, addr, host string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/", nil)
	if err != nil {
		return "", err
	}
	req.Host = host
	res, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer func() { _ = res.Body.Close() }() // nothing to flush
	if res.StatusCode != http.StatusOK {
		return "", errors.New(res.Status)
	}
	var body struct{ Alloc string }
	err = json.NewDecoder(io.LimitReader(res.Body, 1<<16)).Decode(&body)
	return body.Alloc, err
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
