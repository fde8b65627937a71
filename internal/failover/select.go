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
	// leaderGrace is how long to wait for a server with a leader once one without has responded.
	leaderGrace = time.Second
	// probeTimeout is how long a server has to respond when no other does.
	probeTimeout = 12 * time.Second
	// maxLastContact is how long a healthy server may not have heard from the leader.
	maxLastContact = time.Second
	// maxProbeBody bounds the response to a probe, in bytes.
	maxProbeBody = 64 << 10
)

// Failure is why one server cannot be used.
type Failure struct {
	Addr string
	Err  error
}

// Error says that no server can be used.
type Error struct{ Failures []Failure }

// Error lists the failure of each server.
func (e *Error) Error() string {
	if len(e.Failures) == 1 {
		return e.Failures[0].Err.Error()
	}
	var each []string
	for _, f := range e.Failures {
		each = append(each, fmt.Sprintf("%s: %s", f.Addr, f.Err))
	}
	return "no server can be used: " + strings.Join(each, "; ")
}

// Unwrap returns the error of each server.
func (e *Error) Unwrap() []error {
	var errs []error
	for _, f := range e.Failures {
		errs = append(errs, f.Err)
	}
	return errs
}

// server returns the server to use. One in avoid is returned only if no other is as good.
func (t *Transport) server(ctx context.Context, avoid []string) (string, error) {
	select {
	case t.selecting <- struct{}{}:
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
	t.mu.Lock()
	addr := t.current
	fresh := time.Since(t.heard) < freshFor && time.Since(t.probed) < relearnEvery
	t.mu.Unlock()
	if fresh && !slices.Contains(avoid, addr) {
		<-t.selecting
		return addr, nil
	}
	// The selection outlives its request: a caller that polls with short deadlines would never reach the second server.
	done := make(chan report, 1)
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

// candidates are the addresses in order of preference.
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

// use selects a server.
func (t *Transport) use(r report) {
	t.mu.Lock()
	t.current = r.addr
	t.heard = time.Now()
	t.probed = time.Now()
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

// refresh learns from a probe of the selected server, so that a long stream knows the servers that joined meanwhile.
func (t *Transport) refresh(r report) {
	select {
	case t.selecting <- struct{}{}:
		defer func() { <-t.selecting }()
		if t.Current() == r.addr {
			t.use(r)
		}
	default:
	}
}

// Usable returns those of the addresses announced by the server at from that are well-formed and no less secure.
func Usable(from string, announced []string) []string {
	return slices.DeleteFunc(slices.Clone(announced), func(addr string) bool {
		u, err := url.Parse(addr)
		return err != nil || u.Host == "" || addr != u.Scheme+"://"+u.Host ||
			u.Scheme != "https" && (u.Scheme != "http" || strings.HasPrefix(from, "https:"))
	})
}

// race probes the addresses, each with a head start over the next, and returns the first that is healthy. Without one
// it returns the first that responded: that server can still serve stale reads and explain why there is no leader.
func (t *Transport) race(addrs []string) (report, error) {
	var probes sync.WaitGroup
	defer probes.Wait()
	probing, cancel := context.WithCancel(context.Background())
	defer cancel()
	reports := make(chan report, len(addrs))
	next := time.NewTimer(0)
	defer next.Stop()
	var fallback *report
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
	return report{}, &Error{failures}
}

// report is the result of a probe.
type report struct {
	addr    string
	err     error // why it did not respond
	agent   bool  // an agent responded, not a proxy in front of it
	healthy bool  // it is in contact with the leader
	info    *api.AccessInfo
}

// probe requests a server's status, without a token.
func (t *Transport) probe(parent context.Context, addr string, timeout time.Duration) report {
	// Without the parent's values: its httptrace hooks would take the probe for the request.
	ctx, cancel := context.WithTimeoutCause(context.Background(), timeout, fmt.Errorf("no response within %s", timeout))
	defer cancel()
	defer context.AfterFunc(parent, cancel)()
	r := report{addr: addr, info: &api.AccessInfo{}}
	header, ok, err := t.get(ctx, addr+"/v1/status/access", r.info)
	if !ok {
		r.info = nil
	}
	if err == nil && header.Get(api.HeaderError) == api.CodeNoRoute { // an older version
		header, ok, err = t.get(ctx, addr+"/v1/status/leader", new(string))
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

// checkCluster refuses a learned address that now belongs to something else. A private address may mean another machine
// on the client's network, and over plain HTTP no certificate shows that.
func (t *Transport) checkCluster(addr string, info *api.AccessInfo) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case slices.Contains(t.cfg.Given, addr), info == nil && strings.HasPrefix(addr, "https:"):
		return nil
	case info == nil || info.ClusterID != t.cfg.ClusterID:
		return errors.New("it is not a server of this cluster")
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
	defer func() { _ = res.Body.Close() }() // only read
	body, err := io.ReadAll(io.LimitReader(res.Body, maxProbeBody))
	return res.Header, err == nil && res.StatusCode == http.StatusOK && json.Unmarshal(body, out) == nil, err
}
