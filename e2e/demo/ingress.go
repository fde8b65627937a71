package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// pageHost is the host name of the demo's ingress route.
const pageHost = "hello.example.com"

// hasIngress reports whether the demo sends requests through the nodes' ingress.
func (d *demo) hasIngress() bool { return d.hasDNS() && d.opts.driver != "exec" }

// showIngress requests the page through the ingress of every remaining node, as an external client does.
func (d *demo) showIngress(ctx context.Context) error {
	if !d.hasIngress() {
		return nil
	}
	var lines strings.Builder
	for _, n := range d.bed.RunningNodes() {
		var r testbed.Reply
		if _, err := waitfor.Poll(ctx, 20*time.Second, 50*time.Millisecond, func(ctx context.Context) (err error) {
			r, err = testbed.Get(ctx, n.IP.String(), pageHost)
			return err
		}); err != nil {
			return fmt.Errorf("send a request to %s for http://%s/: %w", n.Name, pageHost, err)
		}
		fmt.Fprintf(&lines, "curl -H 'Host: %s' http://%s/   # response from allocation %s on %s\n", pageHost, n.IP,
			r.Alloc[:8], r.Node)
	}
	d.printStep("External clients reach the service through the ingress on any node:")
	quote(lines.String())
	return nil
}
