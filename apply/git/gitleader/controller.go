package gitleader

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/verdict"
)

const (
	// gitSlots limits the git processes that run at the same time, not counting those that are older than slotTime.
	gitSlots = 4
	// slotTime is how long a repository that does not respond delays the others.
	slotTime = 3 * time.Second
)

// Config holds what the controller needs from the leader.
type Config struct {
	Term     uint64
	Snapshot func() *state.Snapshot
	Now      func() int64 // cluster time
	Commit   func(context.Context, state.Command) error
	Explain  verdict.Explainer
	Unseal   stacksource.Cipher
	Decrypt  func(*state.Snapshot, *state.Variable) (*api.Variable, error)
	Serve    stacksource.ServeFunc
	Tools    Tools
	DataDir  string
	Logger   hclog.Logger
}

// Controller runs the sources during one term.
type Controller struct {
	cfg      Config
	ctx      context.Context // ends with the term
	cancel   context.CancelFunc
	git      chan struct{} // semaphore; see gitSlots
	applying chan struct{} // semaphore for the only apply
	running  sync.WaitGroup

	mu      sync.Mutex
	workers map[sourceKey]*worker
}

type sourceKey struct{ namespace, name string }

// New returns a controller that has no goroutine until Pass finds a source.
func New(ctx context.Context, cfg Config) *Controller {
	c := &Controller{
		cfg: cfg, git: make(chan struct{}, gitSlots), applying: make(chan struct{}, 1),
		workers: map[sourceKey]*worker{},
	}
	c.ctx, c.cancel = context.WithCancel(ctx)
	return c
}

// Close ends all runs, and waits for them.
func (c *Controller) Close() {
	c.mu.Lock() // Pass starts no worker from now on
	c.cancel()
	c.mu.Unlock()
	panics.Wait(&c.running)
}

// Pass starts a worker for each source, and stops those whose source has changed. It does not block.
func (c *Controller) Pass() {
	c.mu.Lock()
	defer c.mu.Unlock()
	snap := c.cfg.Snapshot()

	for key, w := range c.workers {
		if src := snap.StackSource(key.namespace, key.name); !isActive(snap, src) || !w.serves(src) {
			w.cancel()
			delete(c.workers, key)
		}
	}

	for src := range snap.StackSources(api.AllNamespaces) {
		key := sourceKey{src.Namespace, src.Name}
		if c.workers[key] == nil && isActive(snap, src) && c.ctx.Err() == nil {
			c.workers[key] = c.start(src)
		}
	}
}

// worker returns the worker for the current settings of a source, or nil.
func (c *Controller) worker(namespace, name string) *worker {
	c.Pass()

	c.mu.Lock()
	defer c.mu.Unlock()
	return c.workers[sourceKey{namespace, name}]
}

// Wake has a source polled now.
func (c *Controller) Wake(namespace, name string) {
	if w := c.worker(namespace, name); w != nil {
		select {
		case w.wake <- struct{}{}:
		default: // a poll is already due
		}
	}
}

// Sync applies the newest commit of a source, and returns the run. If the source waits with a plan, it returns that.
func (c *Controller) Sync(ctx context.Context, namespace, name string) (*state.SourceRun, error) {
	run, err := c.runNow(ctx, namespace, name)

	// Storing a plan pauses the source, which may interrupt the sync that has made it.
	if src := c.cfg.Snapshot().StackSource(namespace, name); src != nil && src.Paused == state.SourcePausedByPlan {
		return src.LastRun, nil
	}
	return run, err
}

func (c *Controller) runNow(ctx context.Context, namespace, name string) (*state.SourceRun, error) {
	if err := checkSync(c.cfg.Snapshot(), namespace, name); err != nil {
		return nil, err
	}
	w := c.worker(namespace, name)
	if w == nil || w.initial.Paused != "" {
		return nil, c.interrupted(namespace, name)
	}

	// The worker receives a request only between two polls, so the run begins after this call.
	reply := make(chan outcome, 1)
	for requests := w.syncs; ; {
		select {
		case requests <- reply:
			requests = nil
		case o := <-reply:
			return o.run, o.err
		case <-w.done:
			return nil, c.interrupted(namespace, name)
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func checkSync(snap *state.Snapshot, namespace, name string) error {
	switch src := snap.StackSource(namespace, name); {
	case src == nil:
		return api.NewError(api.CodeNotFound, "see `drover stack follow --help`",
			"stack %s in namespace %s does not follow a Git repository", name, namespace)
	case snap.Passive():
		return api.NewError(api.CodeConflict, "if it replaces the original, run `drover backup resume`",
			"a passive cluster does not contact Git servers")
	case src.Paused != "":
		return api.NewError(api.CodeConflict, "run "+wording.InlineCommand("stack resume", namespace, name),
			"stack %s is paused", name)
	}
	return nil
}

// interrupted returns the error of a sync whose worker has stopped.
func (c *Controller) interrupted(namespace, name string) error {
	if c.ctx.Err() != nil {
		return api.NewError(api.CodeUnavailable, "see "+wording.InlineCommand("stack status", namespace, name),
			"the leader changed during the sync of stack %s, which may have been applied", name)
	}
	return api.NewError(api.CodeConflict, "see "+wording.InlineCommand("stack status", namespace, name),
		"the source of stack %s was paused, changed or removed during the sync", name)
}

// withGit calls git when a slot is free.
func (c *Controller) withGit(ctx context.Context, git func() error) error {
	select {
	case c.git <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}

	release := sync.OnceFunc(func() { <-c.git })
	defer release()
	defer time.AfterFunc(slotTime, release).Stop()
	return git()
}
