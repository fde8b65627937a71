package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/testing/waitfor"
)

// pageHost is the host name by which people outside ask for the demo's page.
const pageHost = "hello.example.com"

// hasIngress reports whether the demo sends requests through the nodes' ingress.
func (s *story) hasIngress() bool { return s.hasNames() && s.o.driver != "exec" }

// openPage asks for the page as people outside do: through every node that is left.
func (s *story) openPage(ctx context.Context) error {
	if !s.hasIngress() {
		return nil
	}
	var lines strings.Builder
	for _, n := range s.bed.Up() {
		var r reply
		if _, err := waitfor.True(ctx, 20*time.Second, 50*time.Millisecond, func(ctx context.Context) (err error) {
			r, err = ask(ctx, n.IP.String(), pageHost)
			return err
		}); err != nil {
			return fmt.Errorf("ask %s for http://%s/: %w", n.Name, pageHost, err)
		}
		fmt.Fprintf(&lines, "curl -H 'Host: %s' http://%s/   # answered by allocation %s on %s\n", pageHost, n.IP,
			r.Alloc[:8], r.Node)
	}
	s.say("People outside reach the page through any node:")
	quote(lines.String())
	return nil
}
