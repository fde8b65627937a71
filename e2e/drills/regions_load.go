package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// regionPath is one way to call the service in eu.
type regionPath struct {
	name string
	call func(context.Context) (testbed.Reply, error)
}

func (g *regionRig) paths() []regionPath {
	callPort := func(ctx context.Context) (testbed.Reply, error) { return g.eu.call(ctx, "8000") }
	return []regionPath{{"ingress", g.eu.callIngress}, {"service IP", g.callerIn(g.client)}, {"TCP port", callPort}}
}

func (r region) callIngress(ctx context.Context) (testbed.Reply, error) { return r.call(ctx, "80") }

func (r region) call(ctx context.Context, port string) (testbed.Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return testbed.GetVia(ctx, &http.Transport{DisableKeepAlives: true}, r.server.IP.String()+":"+port, regionHost)
}

func (g *regionRig) callerIn(netns string) func(context.Context) (testbed.Reply, error) {
	return func(ctx context.Context) (testbed.Reply, error) {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		return testbed.GetFrom(ctx, netns, g.serviceAddr)
	}
}

// servedBy returns a function that waits until a region serves the requests on all paths.
func (g *regionRig) servedBy(r region) func(context.Context) error {
	check := func(ctx context.Context) error {
		for _, p := range g.paths() {
			if got, err := p.call(ctx); err != nil || got.Node != r.worker.Name {
				return errors.Join(fmt.Errorf("the %s does not lead to %s: %+v", p.name, r.name, got), err)
			}
		}
		return nil
	}

	return func(ctx context.Context) error {
		_, err := waitfor.Poll(ctx, 30*time.Second, 100*time.Millisecond, check)
		return err
	}
}

// regionLoad sends requests on all paths, and from a pod that the service's network policy denies.
type regionLoad struct {
	*regionRig
	mayFail atomic.Bool // failed requests do not count as lost

	mu     sync.Mutex // guards the tally and the following fields
	outage time.Duration
	breach error
}

// underLoad runs steps in order. It returns the longest time between two successful requests on a path.
func (g *regionRig) underLoad(ctx context.Context, steps func(*regionLoad) []step) (time.Duration, error) {
	l := &regionLoad{regionRig: g}
	running, stop := context.WithCancel(ctx)

	var wg sync.WaitGroup
	for _, p := range g.paths() {
		wg.Go(func() { l.send(ctx, running, p) })
	}
	wg.Go(func() { l.sendDenied(ctx, running) })

	err := runSteps(ctx, append(steps(l), wait(time.Second))...)
	stop()
	wg.Wait()
	return l.outage, errors.Join(err, l.breach)
}

// failOver returns a step that injects a fault, and tolerates failed requests until us has taken over.
func (l *regionLoad) failOver(fault step) step {
	return func(ctx context.Context) error {
		l.mayFail.Store(true)
		defer l.mayFail.Store(false)
		return runSteps(ctx, fault, l.servedBy(l.us))
	}
}

func (l *regionLoad) send(ctx, running context.Context, p regionPath) {
	var outage time.Duration
	failed := 0
	for lastSuccess := time.Now(); pause.For(running, 50*time.Millisecond) == nil; {
		tolerated := l.mayFail.Load()
		_, err := p.call(ctx)

		l.mu.Lock()
		switch {
		case err == nil:
			l.tally.acked++
			outage, lastSuccess = max(outage, time.Since(lastSuccess)), time.Now()
			l.outage = max(l.outage, outage)
		case tolerated || l.mayFail.Load():
			failed++
		default:
			l.tally.lost++
			if l.tally.lost <= 5 {
				l.progress("lost a request through the %s: %v", p.name, err)
			}
		}
		l.mu.Unlock()
	}
	l.progress("%s: at most %.2f s between responses; %d failures during faults", p.name, outage.Seconds(), failed)
}

// sendDenied checks that the stranger gets no connection. Its attempts may time out while a pod is being removed.
func (l *regionLoad) sendDenied(ctx, running context.Context) {
	refused, breach := 0, error(nil)
	for breach == nil && pause.For(running, 100*time.Millisecond) == nil {
		got, err := l.callerIn(l.stranger)(ctx)
		if err == nil {
			breach = fmt.Errorf("a pod that allow_from does not list reached %+v", got)
		} else if errors.Is(err, syscall.ECONNREFUSED) {
			refused++
		}
	}
	if breach == nil && refused == 0 {
		breach = errors.New("no connection of the pod that allow_from does not list was refused")
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.breach = breach
}

// A step is a part of a case.
type step = func(context.Context) error

func runSteps(ctx context.Context, steps ...step) error {
	for _, s := range steps {
		if err := s(ctx); err != nil {
			return err
		}
	}
	return nil
}

func wait(d time.Duration) step { return func(ctx context.Context) error { return pause.For(ctx, d) } }
