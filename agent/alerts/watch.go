package alerts

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// checkInterval is the time between two checks for problems.
	checkInterval = 5 * time.Second
	// debounce is how long a problem must be present before it fires, and absent before it is resolved.
	debounce = 30 * time.Second
	// followerGrace is how much longer a follower waits before it assumes that the leader has sent a notification. A
	// duplicate is better than a lost notification.
	followerGrace = 15 * time.Second
	// maxBackoff limits the delay after a failed delivery.
	maxBackoff = 5 * time.Minute
)

// Config configures Run.
type Config struct {
	URL      func() string // webhook URL; "" if none is configured
	Leads    func() bool   // reports whether this server is the leader
	Overview func() *state.Overview
	Label    func() string // display name of the cluster; "" means its region
	Home     string        // URL of the web UI
	Log      hclog.Logger

	Transport http.RoundTripper // nil means http.DefaultTransport
}

// Run sends notifications to the webhook until ctx is canceled.
func Run(ctx context.Context, c Config) error {
	w := &watcher{Config: c, problems: map[string]*problem{},
		backoff: pause.Backoff{Initial: 2 * checkInterval, Max: maxBackoff}}
	for pause.For(ctx, checkInterval) == nil {
		if c.URL() != "" {
			w.check(ctx)
		}
	}
	return ctx.Err()
}

// watcher tracks the cluster's problems on one server.
type watcher struct {
	Config
	problems map[string]*problem // by problemKey

	backoff pause.Backoff // delays after consecutive failed deliveries
	retryAt time.Time     // earliest time of the next delivery
}

// problem is a problem that is present or was present recently.
type problem struct {
	state.Problem
	first, last time.Time // when it was first and last seen
	notified    bool
}

// problemKey returns a key that is stable for the lifetime of a problem.
func problemKey(p *state.Problem) string {
	s := &p.Subject
	return strings.Join([]string{alertName(p), s.Type, s.Namespace, cmp.Or(s.ID, stableName(p))}, "/")
}

// alertName returns the name of a problem's alert. One machine can have several conditions, so each code is an alert.
func alertName(p *state.Problem) string { return cmp.Or(string(p.Condition), p.Kind) }

// stableName returns the name of a problem's subject in alert keys and labels. Receivers use those to match a resolved
// alert to one that an older server fired, so the names of cluster-wide subjects must not change.
func stableName(p *state.Problem) string {
	if p.Subject.Type == "cluster" {
		switch p.Kind {
		case state.ProblemNoLeader:
			return "The servers"
		case state.ProblemHeld:
			return "Much of the cluster"
		case state.ProblemEncryption, state.ProblemMTU:
			return "The pod network"
		}
	}
	return p.Subject.Name
}

// check compares the current problems with the reported ones and sends the notifications that are due.
func (w *watcher) check(ctx context.Context) {
	now, o := time.Now(), w.Overview()
	for _, p := range o.Problems {
		k := problemKey(&p)
		if w.problems[k] == nil {
			w.problems[k] = &problem{first: now}
		}
		w.problems[k].Problem, w.problems[k].last = p, now
	}
	var keys []string
	for k, p := range w.problems {
		if o.More > 0 { // the overview is truncated and may omit this problem
			p.last = now
		}
		keys = append(keys, k)
	}
	slices.Sort(keys)
	after := debounce
	if !w.Leads() {
		after += followerGrace
	}
	for _, k := range keys {
		switch p := w.problems[k]; {
		case now.Sub(p.last) >= after:
			if !p.notified || w.notify(ctx, w.message(k, p, o, true)) {
				delete(w.problems, k)
			}
		case p.last.Equal(now) && !p.notified && now.Sub(p.first) >= after:
			p.notified = w.notify(ctx, w.message(k, p, o, false))
		}
	}
}

// notify sends a message if this server is the leader. It reports whether the message counts as delivered, which is
// always true on a follower.
func (w *watcher) notify(ctx context.Context, m Message) bool {
	if !w.Leads() {
		return true
	}
	if time.Now().Before(w.retryAt) {
		return false
	}
	if err := w.send(ctx, m); err != nil {
		wait := w.backoff.Next()
		w.retryAt = time.Now().Add(wait)
		w.Log.Warn("webhook delivery failed; retrying", "problem", m.GroupKey, "in", wait, "error", err)
		return false
	}
	w.backoff.Reset()
	return true
}
