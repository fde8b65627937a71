package main

import (
	"context"
	"fmt"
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

// serviceURL is the URL of the demo's service on every node.
const serviceURL = "http://hello.default.drover.internal/"

// connectTimeout is short because connections to a failed node hang, and the client should retry instead.
const connectTimeout = 250 * time.Millisecond

// hasDNS reports whether the nodes can provide service DNS, which requires namespaces and root.
func (d *demo) hasDNS() bool { return d.namespaced && testbed.OuterUID() == 0 }

// transportOn returns a transport that resolves names and connects from inside node n.
func transportOn(n *testbed.Node) *http.Transport {
	resolver := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return testbed.DialIn(ctx, n.NetNS(), new(net.Dialer), "udp4", net.JoinHostPort(state.ResolverAddr, "53"))
	}}
	return &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			dialer := &net.Dialer{Resolver: resolver, Timeout: connectTimeout}
			return testbed.DialIn(ctx, n.NetNS(), dialer, "tcp4", addr)
		}}
}

// getByName sends one request to the service's DNS name.
func getByName(ctx context.Context, c *http.Transport) (testbed.Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return testbed.GetVia(ctx, c, strings.TrimPrefix(serviceURL, "http://"), "")
}

// showDNS sends a request to the service's DNS name from every node.
func (d *demo) showDNS(ctx context.Context) error {
	if !d.hasDNS() {
		return nil
	}
	var lines strings.Builder
	for _, n := range d.bed.RunningNodes() {
		c, r := transportOn(n), testbed.Reply{}
		if _, err := waitfor.Poll(ctx, 20*time.Second, 50*time.Millisecond, func(ctx context.Context) (err error) {
			r, err = getByName(ctx, c)
			return err
		}); err != nil {
			return fmt.Errorf("get %s from %s: %w", serviceURL, n.Name, err)
		}
		fmt.Fprintf(&lines, "from %s: response from allocation %s on %s\n", n.Name, r.Alloc[:8], r.Node)
	}
	d.printStep("Every node reaches the service by its DNS name, %s:", serviceURL)
	quote(lines.String())
	return nil
}

// dnsClients repeatedly sends requests to the service's DNS name from several nodes.
type dnsClients struct {
	from    []*testbed.Node
	stop    context.CancelFunc
	wg      sync.WaitGroup
	results chan clientStats
}

// clientStats holds the number of responses that a client received and the longest gap between two of them.
type clientStats struct {
	responses  int
	longestGap time.Duration
}

// startClients starts a client on every node except victim.
func (d *demo) startClients(ctx context.Context, victim *testbed.Node) *dnsClients {
	c := &dnsClients{}
	if d.hasDNS() {
		c.from = slices.DeleteFunc(d.bed.RunningNodes(), func(n *testbed.Node) bool { return n == victim })
	}
	c.results = make(chan clientStats, len(c.from))
	ctx, c.stop = context.WithCancel(ctx)
	for _, n := range c.from {
		c.wg.Go(func() {
			var w clientStats
			client, last := transportOn(n), time.Now()
			for pause.For(ctx, 20*time.Millisecond) == nil {
				if _, err := getByName(ctx, client); err == nil {
					w.responses++
					w.longestGap = max(w.longestGap, time.Since(last))
					last = time.Now()
				}
			}
			w.longestGap = max(w.longestGap, time.Since(last))
			c.results <- w
		})
	}
	return c
}

// reportClients stops the clients and prints their results.
func (d *demo) reportClients(c *dnsClients) error {
	c.stop()
	c.wg.Wait()
	close(c.results)
	var sum clientStats
	for w := range c.results {
		sum.responses += w.responses
		sum.longestGap = max(sum.longestGap, w.longestGap)
	}
	if sum.responses > 0 {
		d.printStep("Meanwhile, the other nodes kept calling the service by name: %d responses, at most %.1f s apart.",
			sum.responses,
			sum.longestGap.Seconds())
	} else if len(c.from) > 0 {
		return fmt.Errorf("%s did not respond while a node was down", serviceURL)
	}
	return nil
}
