package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
)

// maxLogLag is how far a server's copy of a log may be behind.
const maxLogLag = 5 * time.Second

// losePower makes a machine's tasks print a line, powers it off, checks I38, and powers it on again.
func losePower(ctx context.Context, m *model, n *node, r *rand.Rand) (func() error, error) {
	line := fmt.Sprint("line-", m.nextID())
	var writers []Process
	for _, j := range m.jobs {
		for _, p := range m.processesOf(j) {
			if p.Node == n.index && errOf(p.request(ctx, http.MethodPut, "/print/"+line)) == nil {
				writers = append(writers, p)
			}
		}
	}
	onEveryNode := func(j *job) bool { return j.kind == system && !j.stopped }
	if len(writers) == 0 && slices.ContainsFunc(m.jobs, onEveryNode) {
		return nil, fmt.Errorf("I38: no task on %s has printed a line", n.name)
	}
	if err := pause.For(ctx, maxLogLag); err != nil {
		return nil, err
	}

	powerOn, err := rebootNode(ctx, m, n, r)
	if err != nil {
		return nil, err
	}
	for _, p := range writers {
		if err := m.copyHasLine(ctx, p, line); err != nil {
			return nil, fmt.Errorf("I38: logs of %s on the dead node %s: %w", p.allocID(), n.name, err)
		}
	}
	m.log("the logs of %d tasks on the dead node %s are at most %s behind", len(writers), n.name, maxLogLag)
	return nil, powerOn()
}

// copyHasLine returns an error unless a task's log has a line, and a note about its origin.
func (m *model) copyHasLine(ctx context.Context, p Process, line string) error {
	ctx, cancel := context.WithTimeout(ctx, reportWithin) // includes an election
	defer cancel()

	var found bool
	var notes []string
	req := &api.JobLogsRequest{Namespace: p.Env["NOMAD_NAMESPACE"], JobID: p.Env["NOMAD_JOB_ID"],
		Allocs: []string{p.allocID()}}
	err := m.call(ctx, func(ctx context.Context, c *api.Client) error {
		return c.JobLogs(ctx, req, func(l api.LogLine) error {
			found = found || l.Line == line && l.Task == p.task()
			if l.Note != "" {
				notes = append(notes, l.Note)
			}
			return nil
		})
	})

	switch {
	case err != nil:
		return err
	case !found:
		return fmt.Errorf("a line from %s before the loss of power is missing; notes: %q", maxLogLag, notes)
	case len(notes) == 0:
		return errors.New("no note says that they are a copy")
	}
	return nil
}
