package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/speed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// in returns a step that runs a command in a region.
func (g *regionRig) in(r region, args ...string) step {
	return func(ctx context.Context) error { return g.do(ctx, append([]string{"--region", r.name}, args...)...) }
}

func (g *regionRig) scale(r region, count string) step { return g.in(r, "job", "scale", "web", count) }

func (g *regionRig) deployBrokenVersion(ctx context.Context) (time.Duration, error) {
	_, err := g.underLoad(ctx, func(*regionLoad) []step {
		return []step{func(ctx context.Context) error { return g.deploy(ctx, "2", true) }}
	})
	if err != nil {
		return 0, err
	}

	// The version in eu shows that the command did not fail earlier.
	for r, updated := range map[region]bool{g.eu: true, g.us: false} {
		job, _, err := r.server.API.Job(ctx, "web", api.QueryOptions{})
		if err != nil {
			return 0, err
		}
		if updated != (job.Version > 0) {
			return 0, fmt.Errorf("after the failed rollout, %s has version %d", r.name, job.Version)
		}
	}
	return 0, errors.Join(g.awaitVersion(ctx, g.eu, "1"), g.awaitVersion(ctx, g.us, "1"))
}

// crashTasks kills the service's task in eu, which restarts after a delay.
func (g *regionRig) crashTasks(ctx context.Context) (time.Duration, error) {
	crash := func(context.Context) error {
		tasks := slices.DeleteFunc(g.eu.worker.Processes(), func(p testbed.Process) bool { return p.Comm != "hello" })
		if len(tasks) != 1 {
			return fmt.Errorf("%d tasks are running on %s, want 1", len(tasks), g.eu.worker.Name)
		}
		return killAndWait(tasks[0].PID)
	}

	return g.underLoad(ctx, func(l *regionLoad) []step {
		return []step{wait(time.Second), l.failOver(crash), g.servedBy(g.eu)}
	})
}

func (g *regionRig) scaleToZero(ctx context.Context) (time.Duration, error) {
	return g.underLoad(ctx, func(l *regionLoad) []step {
		return []step{l.failOver(g.scale(g.eu, "0")), wait(3 * time.Second), g.scale(g.eu, "1"), g.servedBy(g.eu)}
	})
}

// stopEverywhere leaves eu without allocations for the following cases.
func (g *regionRig) stopEverywhere(ctx context.Context) (time.Duration, error) {
	return 0, runSteps(ctx,
		g.scale(g.eu, "0"), g.servedBy(g.us),
		g.scale(g.us, "0"), g.failsImmediately,
		g.scale(g.us, "1"), g.servedBy(g.us),
	)
}

// failsImmediately waits until requests fail on all paths, and checks that the following ones do not take long.
func (g *regionRig) failsImmediately(ctx context.Context) error {
	const limit, ceiling = time.Second, 2 * time.Second // connecting to a gateway times out after 3 s
	for _, p := range g.paths() {
		fails := func(ctx context.Context) error {
			if got, err := p.call(ctx); err == nil {
				return fmt.Errorf("the %s still leads to %+v", p.name, got)
			}
			return nil
		}
		if _, err := waitfor.Poll(ctx, 10*time.Second, 100*time.Millisecond, fails); err != nil {
			return err
		}

		for range 10 {
			start := time.Now()
			if err := fails(ctx); err != nil {
				return err
			}
			if err := speed.CheckCapped(time.Since(start), limit, ceiling); err != nil {
				return fmt.Errorf("a failing request through the %s: %w", p.name, err)
			}
		}
	}
	return nil
}

func (g *regionRig) rotateCAs(ctx context.Context) (time.Duration, error) {
	rotate := func(r region) step { return g.in(r, "operator", "ca", "rotate") }

	// Open tunnels need no certificates, so restarting the edges shows that the new ones work.
	restartEdges := func(context.Context) (err error) {
		for _, n := range g.bed.Nodes {
			for _, p := range n.Processes() {
				if p.Comm == "drover-edge" {
					err = errors.Join(err, killAndWait(p.PID))
				}
			}
		}
		return err
	}

	took, err := g.underLoad(ctx, func(*regionLoad) []step {
		return []step{rotate(g.us), wait(3 * time.Second), rotate(g.eu), wait(3 * time.Second)}
	})
	if err != nil {
		return 0, err
	}
	return took, runSteps(ctx, restartEdges, g.servedBy(g.us))
}

// unpair returns how long an open tunnel lasts after the exporting region alone has ended the pairing.
func (g *regionRig) unpair(ctx context.Context) (time.Duration, error) {
	tunnel, err := g.openTunnel(ctx)
	if err != nil {
		return 0, err
	}
	defer tunnel.Close()

	start := time.Now()
	if err := g.in(g.us, "region", "unpair", "eu")(ctx); err != nil {
		return 0, err
	}
	if _, err := io.Copy(io.Discard, tunnel); errors.Is(err, os.ErrDeadlineExceeded) {
		return 0, errors.New("a tunnel stays open after unpairing")
	}
	took := time.Since(start)

	pair := func(ctx context.Context) error { return g.do(ctx, "region", "pair", "eu", "us") }
	return took, runSteps(ctx, g.failsImmediately, pair, g.servedBy(g.us))
}

// openTunnel returns an idle connection from the client, which the server keeps open because it has had a request.
func (g *regionRig) openTunnel(ctx context.Context) (net.Conn, error) {
	c, err := testbed.DialIn(ctx, g.client, &net.Dialer{Timeout: requestTimeout}, "tcp4", g.serviceAddr)
	if err != nil {
		return nil, err
	}

	// An error of these calls makes reading the response fail too.
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	_, _ = io.WriteString(c, "GET / HTTP/1.1\r\nHost: web\r\n\r\n")

	res, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("send a request through a tunnel: %w", err), c.Close())
	}
	return c, res.Body.Close()
}

func (g *regionRig) loseRegion(ctx context.Context) (time.Duration, error) {
	if err := errors.Join(g.eu.server.Crash(), g.eu.worker.Crash(), g.do(ctx, "context", "use", "eu")); err != nil {
		return 0, err
	}

	out, err := g.expect(ctx, 2, "--region", "*", "job", "list")
	if err != nil {
		return 0, err
	}
	if !regexp.MustCompile(`\bus\b.*\bweb\b|\bweb\b.*\bus\b`).MatchString(out) {
		return 0, fmt.Errorf("the list lacks the job in us:\n%s", out)
	}

	if err := g.deploy(ctx, "3", false, "--region", "us"); err != nil {
		return 0, err
	}
	return 0, g.awaitVersion(ctx, g.us, "3")
}
