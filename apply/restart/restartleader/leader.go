package restartleader

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/restart"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// pollInterval is the delay between two looks at the restarts in progress.
	pollInterval = 100 * time.Millisecond
	// retryDelay is the delay before a node that gave no answer is asked again.
	retryDelay = time.Second
	// maxIdle limits the time between two looks while nothing changes, so that old rows are deleted.
	maxIdle = time.Hour
	// maxCalls limits the requests to nodes that are open at the same time.
	maxCalls = 64
)

// Controller carries out the restarts during one term. Set its exported fields before calling Run.
type Controller struct {
	Scheduler restart.Scheduler
	Store     *state.Store
	Now       func() int64 // cluster time
	// Commit proposes a command. An error ends Run.
	Commit func(context.Context, state.Command) error
	// Node returns a client for the agent at a peer address.
	Node func(addr string) *api.Client

	calls   sync.WaitGroup
	mu      sync.Mutex
	asking  map[call]bool
	answers map[string]restart.Answers // by the ID of the restart
}

// call identifies the request to a node for one step.
type call struct{ restartID, allocID string }

// Run advances the restarts until ctx is canceled. A slow node delays only its own steps.
func (c *Controller) Run(ctx context.Context) error {
	c.asking, c.answers = map[call]bool{}, map[string]restart.Answers{}
	defer panics.Wait(&c.calls)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	for {
		changed := c.Store.Watch(state.KeyIndex()) // the table has no topic
		busy, err := c.pass(ctx)
		if err == nil && !busy {
			select {
			case <-ctx.Done():
			case <-changed.C():
			case <-time.After(maxIdle):
			}
		}
		changed.Stop()

		if err != nil {
			return err
		}
		if err := pause.For(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// pass advances each restart, and reports whether any is in progress.
func (c *Controller) pass(ctx context.Context) (busy bool, err error) {
	for r := range c.Store.Snapshot().Restarts() {
		snap := c.Store.Snapshot() // with the replacements that the previous restart has asked for
		if cmd := c.Scheduler.Advance(snap, r, c.answersTo(r), c.Now()); cmd != nil {
			if err := c.Commit(ctx, *cmd); err != nil {
				return false, fmt.Errorf("advance restart %s: %w", r.ID, err)
			}
		}

		snap = c.Store.Snapshot()
		if r = snap.Restart(r.ID); r != nil && restart.Busy(r) {
			busy = true
			c.askNodes(ctx, snap, r)
		}
	}
	return busy, nil
}

// answersTo returns a copy of the nodes' answers for a restart, and forgets them once its batch has ended.
func (c *Controller) answersTo(r *state.Restart) restart.Answers {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.Count(state.StepActive) == 0 {
		delete(c.answers, r.ID)
	}
	return maps.Clone(c.answers[r.ID])
}

// askNodes has the nodes queue the restarts in place that they have not reported yet.
func (c *Controller) askNodes(ctx context.Context, snap *state.Snapshot, r *state.Restart) {
	c.mu.Lock()
	defer c.mu.Unlock()

	for i := range r.Steps {
		step := &r.Steps[i]
		key, node := call{r.ID, step.AllocID}, snap.Node(step.NodeID)
		_, answered := c.answers[r.ID][step.AllocID]
		if answered || c.asking[key] || len(c.asking) >= maxCalls || node == nil {
			continue
		}

		if tasks := restart.Orders(snap, step); len(tasks) > 0 {
			c.asking[key] = true
			c.calls.Go(func() { c.record(key, c.ask(ctx, r, step, node, tasks)) })
		}
	}
}

// errNoAnswer means that a node is asked again.
var errNoAnswer = errors.New("the node gave no answer")

func (c *Controller) ask(
	ctx context.Context, r *state.Restart, step *state.RestartStep, node *state.Node, tasks []string,
) error {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()

	w := api.WriteOptions{Namespace: step.Namespace, NoShutdownDelay: r.NoShutdownDelay}
	for _, task := range tasks {
		req := api.RestartRequest{TaskName: task, Queue: min(r.Timeout, api.MaxRestartQueue)}
		err := c.Node(node.PeerAddr).NodeQueueRestart(ctx, step.AllocID, req, w)
		if err == nil {
			continue
		}
		if isRefusal(err) {
			return err
		}

		_ = pause.For(ctx, retryDelay) // the caller's loop tests the context
		return errNoAnswer
	}
	return nil
}

// isRefusal reports whether asking a node again would give the same error.
func isRefusal(err error) bool {
	return errors.Is(err, api.ErrConflict) || errors.Is(err, api.ErrInvalid) || errors.Is(err, api.ErrForbidden)
}

func (c *Controller) record(key call, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.asking, key)
	if errors.Is(err, errNoAnswer) {
		return
	}

	refusal := ""
	if e, ok := errors.AsType[*api.Error](err); ok {
		refusal = e.Message
	}
	if c.answers[key.restartID] == nil {
		c.answers[key.restartID] = restart.Answers{}
	}
	c.answers[key.restartID][key.allocID] = refusal
}
