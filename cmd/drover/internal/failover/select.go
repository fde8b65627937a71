package failover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
)

const (
	// headStart is how long a server is probed alone before the next one is probed too.
	headStart = 300 * time.Millisecond
	// leaderGrace is how long to wait for a server that has a leader after a server without one has responded.
	leaderGrace = time.Second
	// probeTimeout is how long to wait for a probe response when no other server responds.
	probeTimeout = 12 * time.Second
	// maxLastContact is the maximum time since a healthy server last heard from the leader.
	maxLastContact = time.Second
	// maxProbeBody is the maximum size of a probe response, in bytes.
	maxProbeBody = 64 << 10
)

// Failure records why a server cannot be used.
type Failure struct {
	Addr string
	Err  error
}

// Error is returned when no server is available.
type Error struct{ Failures []Failure }

// Error lists the failure of each server.
func (e *Error) Error() string {
	if len(e.Failures) == 1 {
		return e.Failures[0].Err.Error()
	}
	var msgs []string
	for _, f := range e.Failures {
		msgs = append(msgs, fmt.Sprintf("%s: %s", f.Addr, f.Err))
	}
	return "no server is available: " + strings.Join(msgs, "; ")
}

// Unwrap returns the error of each server.
func (e *Error) Unwrap() []error {
	var errs []error
	for _, f := range e.Failures {
		errs = append(errs, f.Err)
	}
	return errs
}

// server returns the address of the server to use. It returns an address in avoid only if no other server is as good.
func (t *Transport) server(ctx context.Context, avoid []string) (string, error) {
	select {
	case t.selecting <- struct{}{}:
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
	t.mu.Lock()
	addr := t.current
	fresh := time.Since(t.lastResponse) < freshFor && time.Since(t.lastProbe) < relearnInterval
	t.mu.Unlock()
	if fresh && !slices.Contains(avoid, addr) {
		<-t.selecting
		return addr, nil
	}
	// The selection outlives the request. Otherwise a caller that polls with short deadlines would never reach the
	// second server.
	done := make(chan probeResult, 1)
	t.selection.Go(func() {
		defer func() { <-t.selecting }()
		best, err := t.race(t.candidates(avoid))
		best.err = err
		if err == nil {
			t.use(best)
		}
		done <- best
	})
	select {
	case best := <-done:
		return best.addr, best.err
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}

// candidates returns the server addresses in order of preference.
func (t *Transport) candidates(avoid []string) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	known := slices.Concat(t.cfg.Given, t.cfg.Learned)
	var first, last []string
	for _, addr := range slices.Concat([]string{t.current, t.cfg.Preferred}, known) {
		switch {
		case !slices.Contains(known, addr), slices.Contains(first, addr), slices.Contains(last, addr):
		case slices.Contains(avoid, addr):
			last = append(last, addr)
		default:
			first = append(first, addr)
		}
	}
	return append(first, last...)
}

// use makes the probed server the current one.
func (t *Transport) use(r probeResult) {
	t.mu.Lock()
	t.current = r.addr
	t.lastResponse = time.Now()
	t.lastProbe = time.Now()
	t.healthy = r.healthy
	if !r.healthy {
		r.info = nil
	}
	if r.info != nil && t.cfg.Learn {
		t.cfg.Learned = Usable(r.addr, r.info.Addresses)
		t.cfg.ClusterID = r.info.ClusterID
	}
	t.mu.Unlock()
	if t.cfg.Selected != nil {
		t.cfg.Selected(r.addr, r.info)
	}
}

// refresh updates the server list from a probe of the current server, so that a long-lived stream can fail over to
// servers that joined after it started.
func (t *Transport) refresh(r probeResult) {
	select {
	case t.selecting <- struct{}{}:
		defer func() { <-t.selecting }()
		if t.Current() == r.addr {
			t.use(r)
		}
	default:
	}
}

// Usable filters the addresses advertised by the server at from. It returns those that are well-formed and at least as
// secure as from.
func Usable(from string, advertised []string) []string {
	return slices.DeleteFunc(slices.Clone(advertised), func(addr string) bool {
		u, err := url.Parse(addr)
		if err != nil || u.Host == "" || addr != u.Scheme+"://"+u.Host {
			return true
		}
		secureEnough := u.Scheme == "https" || u.Scheme == "http" && !strings.HasPrefix(from, "https:")
		return !secureEnough
	})
}

// race probes addrs, giving each a head start over the next, and returns the first healthy server. If none is healthy,
// it returns the first that responded, which can still serve stale reads and report why there is no leader.
func (t *Transport) race(addrs []string) (probeResult, error) {
	var probes sync.WaitGroup
	defer probes.Wait()
	probing, cancel := context.WithCancel(context.Background())
	defer cancel()
	reports := make(chan probeResult, len(addrs))
	next := time.NewTimer(0)
	defer next.Stop()
	var fallback *probeResult
	var grace <-chan time.Time
	failures := make([]Failure, len(addrs))
	for started, finished := 0, 0; finished < len(addrs); {
		select {
		case <-grace:
			return *fallback, nil
		case <-next.C:
			if started < len(addrs) {
				addr := addrs[started]
				probes.Go(func() { reports <- t.probe(probing, addr, probeTimeout) })
				started++
				next.Reset(headStart)
			}
		case r := <-reports:
			if r.healthy {
				return r, nil
			}
			if r.err == nil && (fallback == nil || r.agent && !fallback.agent) {
				fallback = &r
				grace = time.After(leaderGrace + time.Duration(len(addrs)-started)*headStart)
			}
			failures[slices.Index(addrs, r.addr)] = Failure{r.addr, r.err}
			finished++
			next.Reset(0)
		}
	}
	if fallback != nil {
		return *fallback, nil
	}
	return probeResult{}, &Error{failures}
}

// probeResult is the result of probing one server.
type probeResult struct {
	addr    string
	err     error // why the server cannot be used
	agent   bool  // an agent responded, not a proxy in front of it
	healthy bool  // the server is in contact with the leader
	info    *api.AccessInfo
}

// probe requests a server's status, without a token.
func (t *Transport) probe(parent context.Context, addr string, timeout time.Duration) probeResult {
	// Drop the parent's values, so that its httptrace hooks do not mistake the probe for the request.
	ctx, cancel := context.WithTimeoutCause(context.Background(), timeout, fmt.Errorf("no response within %s", timeout))
	defer cancel()
	defer context.AfterFunc(parent, cancel)()
	r := probeResult{addr: addr, info: &api.AccessInfo{}}
	header, ok, err := t.get(ctx, addr+"/v1/status/access", r.info)
	if !ok {
		r.info = nil
	}
	r.err = err
	if err == nil {
		r.err = t.checkCluster(addr, r.info)
	}
	ms, _ := strconv.Atoi(header.Get(api.HeaderLastContact)) // 0 on the leader
	r.agent = ok || header.Get(api.HeaderError) != ""
	r.healthy = r.err == nil && ok && header.Get(api.HeaderKnownLeader) == "true" &&
		time.Duration(ms)*time.Millisecond < maxLastContact
	return r
}

// checkCluster returns an error if a learned address no longer belongs to this cluster. A private address may refer to
// a different host on the client's network, and over plain HTTP there is no certificate to reveal that.
func (t *Transport) checkCluster(addr string, info *api.AccessInfo) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case slices.Contains(t.cfg.Given, addr), info == nil && strings.HasPrefix(addr, "https:"):
		return nil
	case info == nil || info.ClusterID != t.cfg.ClusterID:
		return errors.New("address does not belong to a server of this cluster")
	}
	return nil
}

// get decodes a successful response into out. ok is false for any other response.
func (t *Transport) get(ctx context.Context, url string, out any) (header http.Header, ok bool, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, false, err
	}
	req.Header.Set(api.HeaderClient, "go")
	res, err := t.cfg.Base.RoundTrip(req)
	if err != nil {
		return nil, false, err
	}
	defer func() { _ = res.Body.Close() }() // the body is only read
	body, err := io.ReadAll(io.LimitReader(res.Body, maxProbeBody))
	return res.Header, err == nil && res.StatusCode == http.StatusOK && json.Unmarshal(body, out) == nil, err
}
