package soak

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/singleflight"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// reportWithin is how long requests or writes may fail before `drover health` must report the cause.
	reportWithin = 30 * time.Second
	// A partial fault lasts longer than the minimum while a probe is failing that has not reached reportWithin.
	minPartialLength, maxPartialLength = 40 * time.Second, 75 * time.Second

	probeInterval = 2 * time.Second
	probeTimeout  = 4 * time.Second
)

// A probe is a request or a write that succeeds in a cluster without faults.
type probe struct {
	name string
	send func(context.Context) error
}

// probes returns the probes for a fault on one node.
func (m *model) probes(faulty *node) (all []probe) {
	add := func(name string, send func(context.Context) error) { all = append(all, probe{name, send}) }
	for _, n := range m.nodes {
		add("API writes at "+n.name, func(ctx context.Context) error {
			items := map[string]string{"value": time.Now().String()}
			return errOf(m.cluster.API(n.index).PutVariable(ctx, "probes/"+n.name, items, nil, api.WriteOptions{}))
		})
		for _, j := range m.jobs {
			if j.host != "" && !j.stopped {
				add("requests for "+j.host+" at "+n.name, func(ctx context.Context) error {
					return m.sendRequest(ctx, n, j.host, probeTimeout)
				})
			}
		}
		if n != faulty {
			all = slices.Concat(all, m.pathProbes(n, faulty), m.pathProbes(faulty, n))
		}
	}

	if m.kernel != nil {
		add("disk writes on "+faulty.name, func(ctx context.Context) error { return m.writeBlock(ctx, faulty) })
	}
	return all
}

// pathProbes returns the probes that one node passes on to another.
func (m *model) pathProbes(from, to *node) []probe {
	path := " from " + from.name + " to " + to.name
	all := []probe{{"API requests" + path, func(ctx context.Context) error {
		return errOf(m.cluster.API(from.index).HostStats(ctx, api.AgentRef{Node: to.id}))
	}}}
	if m.kernel == nil {
		return all
	}

	return append(all, probe{"pod requests" + path, func(ctx context.Context) error {
		pods := map[int]Process{}
		for _, p := range m.cluster.Processes() {
			if p.Env["NOMAD_NAMESPACE"] == api.DefaultNamespace && atoiOrZero(p.Env["NOMAD_PORT_http"]) == ServicePort {
				pods[p.Node] = p
			}
		}

		client, server := pods[from.index], pods[to.index]
		if client.ID == "" || server.ID == "" {
			return nil
		}
		return errOf(target{transport: m.kernel.FromTask(client, hostPort(server.IP(), ServicePort))}.get(ctx))
	}})
}

// writeBlock makes a task write to a node's disk. A shorter record could fit into a block that the file already has.
func (m *model) writeBlock(ctx context.Context, n *node) error {
	for _, p := range m.processesOf(m.job("logs")) {
		if p.Node == n.index {
			return errOf(p.request(ctx, http.MethodPut, "/records/"+strings.Repeat("x", 4096)))
		}
	}
	return nil
}

// faultWatch is the state that the probes of one fault share.
type faultWatch struct {
	start    time.Time
	check    func(context.Context) error // returns an error unless health reports the fault
	checking singleflight.Group

	mu       sync.Mutex
	reported time.Time // when check last succeeded
	overdue  []string  // the probes that have failed for reportWithin
}

// failuresAreReported checks I35. It returns when the fault has lasted long enough.
func (m *model) failuresAreReported(ctx context.Context, faulty *node, probes []probe) error {
	w := &faultWatch{start: time.Now(), check: func(ctx context.Context) error { return m.healthNames(ctx, faulty) }}
	g, ctx := errgroup.WithContext(ctx)
	for _, p := range probes {
		g.Go(func() error { return w.run(ctx, p) })
	}
	if err := g.Wait(); err != nil {
		return err
	}

	if !w.reported.IsZero() {
		m.counts.reportedFaults++
		slices.Sort(w.overdue)
		m.log("health names %s after %s of failed %s", faulty.name, reportWithin,
			strings.Join(slices.Compact(w.overdue), ", "))
	}
	return nil
}

// run sends a probe repeatedly. A wrong answer from health counts only if the probe still fails after it.
func (w *faultWatch) run(ctx context.Context, p probe) error {
	var since time.Time // when the first of the consecutive failed attempts was sent
	var unreported error
	for {
		sent := time.Now()
		sendCtx, cancel := context.WithTimeout(ctx, probeTimeout)
		err := p.send(sendCtx)
		cancel()

		undecided := err != nil
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			since, unreported = time.Time{}, nil
		case unreported != nil:
			return fmt.Errorf("I35: %s have failed since %s (%.200v), but %w", p.name, since.UTC().Format(timeLayout),
				err, unreported)
		case since.IsZero():
			since = sent
		case time.Since(since) >= reportWithin:
			if unreported = w.checkHealth(ctx, p); unreported != nil {
				continue
			}
			undecided = false
		}

		length := minPartialLength
		if undecided {
			length = maxPartialLength
		}
		if time.Since(w.start) >= length || pause.For(ctx, time.Until(sent.Add(probeInterval))) != nil {
			return ctx.Err()
		}
	}
}

// checkHealth calls check, unless it has just succeeded for another probe.
func (w *faultWatch) checkHealth(ctx context.Context, p probe) error {
	w.mu.Lock()
	w.overdue = append(w.overdue, p.name)
	isRecent := time.Since(w.reported) < probeTimeout
	w.mu.Unlock()
	if isRecent {
		return nil
	}

	_, err, _ := w.checking.Do("", func() (any, error) { return nil, w.check(ctx) })
	if err == nil {
		w.mu.Lock()
		w.reported = time.Now()
		w.mu.Unlock()
	}
	return err
}

// healthNames checks that `drover health` names a node, whichever of the other agents it asks. The node's own agent may
// be unable to answer, but must not claim that the cluster is healthy.
func (m *model) healthNames(ctx context.Context, faulty *node) error {
	asked := time.Now().UTC().Format(timeLayout)
	errs := make([]error, len(m.nodes))
	var asking sync.WaitGroup
	for i, n := range m.nodes {
		asking.Go(func() {
			problems, err := m.cluster.Health(ctx, i)
			exitsWithOne := err != nil || len(problems) > 0
			switch {
			case n == faulty && exitsWithOne:
			case err != nil:
				errs[i] = fmt.Errorf("health at %s fails at %s: %w", n.name, asked, err)
			case !namesNode(problems, faulty.name):
				errs[i] = fmt.Errorf("health at %s does not name %s at %s: %q", n.name, faulty.name, asked,
					describeProblems(problems...))
			}
		})
	}
	asking.Wait()
	return errors.Join(errs...)
}

// namesNode reports whether a problem of the machines names a node. A failed job or backup is not enough.
func namesNode(problems []state.Problem, name string) bool {
	word := regexp.MustCompile(`\b` + regexp.QuoteMeta(name) + `\b`)
	return slices.ContainsFunc(problems, func(p state.Problem) bool {
		return slices.Contains([]string{"node", "server", "cluster"}, p.Subject.Type) &&
			!concernsBackups(p) && word.MatchString(describeProblems(p))
	})
}

func describeProblems(problems ...state.Problem) string {
	var lines []string
	for _, p := range problems {
		lines = append(lines, fmt.Sprintf("%s: %s: %s", p.Subject.Name, p.What, p.Why))
	}
	return strings.Join(lines, "\n")
}
