package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

// serviceURL is where programs on every node find the demo's allocations.
const serviceURL = "http://hello.default.drover.internal/"

// connectFor is the patience of a client that tries again: a node that died leaves its callers waiting.
const connectFor = 250 * time.Millisecond

// hasNames reports whether the nodes have what names of services need.
func (s *story) hasNames() bool { return s.names && testbed.OuterUID() == 0 }

// within is a client whose connections begin on a node, which also resolves its names.
func within(n *testbed.Node) *http.Client {
	dial := func(ctx context.Context, d *net.Dialer, network, addr string) (c net.Conn, err error) {
		err = testbed.Within(n.Network(), func() (err error) {
			c, err = d.DialContext(ctx, network, addr)
			return err
		})
		return c, err
	}
	resolver := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return dial(ctx, new(net.Dialer), "udp4", net.JoinHostPort(state.ResolverAddr, "53"))
	}}
	return &http.Client{Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			return dial(ctx, &net.Dialer{Resolver: resolver, Timeout: connectFor}, "tcp4", addr)
		}}}
}

// askByName asks the service once.
func askByName(ctx context.Context, c *http.Client) (r reply, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, serviceURL, nil)
	if err != nil {
		return r, err
	}
	res, err := c.Do(req)
	if err != nil {
		return r, err
	}
	defer func() { _ = res.Body.Close() }() // read to its end
	return r, json.NewDecoder(io.LimitReader(res.Body, 1<<16)).Decode(&r)
}

// findByName has every node ask the service by its name.
func (s *story) findByName(ctx context.Context) error {
	if !s.hasNames() {
		return nil
	}
	var lines strings.Builder
	for _, n := range s.bed.Up() {
		c, r := within(n), reply{}
		if _, err := waitfor.True(ctx, 20*time.Second, 50*time.Millisecond, func(ctx context.Context) (err error) {
			r, err = askByName(ctx, c)
			return err
		}); err != nil {
			return fmt.Errorf("ask %s on %s: %w", serviceURL, n.Name, err)
		}
		fmt.Fprintf(&lines, "on %s: answered by allocation %s on %s\n", n.Name, r.Alloc[:8], r.Node)
	}
	s.say("Every node finds them by one name, %s:", serviceURL)
	quote(lines.String())
	return nil
}

// callers ask the service by its name from some nodes, again and again.
type callers struct {
	from    []*testbed.Node
	stop    context.CancelFunc
	ended   sync.WaitGroup
	results chan waits
}

// waits is what became of the questions: how many were answered, and the longest time until one was.
type waits struct {
	answered int
	longest  time.Duration
}

// callWithout has all nodes but one ask.
func (s *story) callWithout(ctx context.Context, victim *testbed.Node) *callers {
	c := &callers{}
	if s.hasNames() {
		c.from = slices.DeleteFunc(s.bed.Up(), func(n *testbed.Node) bool { return n == victim })
	}
	c.results = make(chan waits, len(c.from))
	ctx, c.stop = context.WithCancel(ctx)
	for _, n := range c.from {
		c.ended.Go(func() {
			var w waits
			client, last := within(n), time.Now()
			for pause.For(ctx, 20*time.Millisecond) == nil {
				if _, err := askByName(ctx, client); err == nil {
					w.answered++
					w.longest = max(w.longest, time.Since(last))
					last = time.Now()
				}
			}
			w.longest = max(w.longest, time.Since(last))
			c.results <- w
		})
	}
	return c
}

// tellCalls ends the callers and says how they fared.
func (s *story) tellCalls(c *callers) error {
	c.stop()
	c.ended.Wait()
	close(c.results)
	var sum waits
	for w := range c.results {
		sum.answered = sum.answered + w.answered
		sum.longest = max(sum.longest, w.longest)
	}
	if sum.answered > 0 {
		s.say("Meanwhile the others asked for them by name: %d answers, never more than %.1f s apart.", sum.answered,
			sum.longest.Seconds())
	} else if len(c.from) > 0 {
		return fmt.Errorf("%s answered nobody while a node was dead", serviceURL)
	}
	return nil
}
