package alerts

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// checkInterval is the time between two checks for problems.
	checkInterval = 5 * time.Second
	// maxBackoff limits the delay after a failed delivery.
	maxBackoff = 30 * time.Second
	// commitTimeout limits how long a commit can delay a message.
	commitTimeout = 3 * time.Second
	// alertsPerCommit keeps a command below its size limit, even if JSON escapes every byte.
	alertsPerCommit = 16
)

// Config configures a Notifier.
type Config struct {
	URL      func() string // webhook URL in this server's configuration; "" if there is none
	Leads    func() bool   // reports whether this server is the leader
	Overview func() *state.Overview
	Label    func() string // display name of the cluster; "" means its region
	Home     string        // URL of the web UI
	Log      hclog.Logger

	Transport http.RoundTripper // nil means http.DefaultTransport

	Name    string // of this server
	Cluster Cluster
}

// Cluster connects a Notifier to its server.
type Cluster interface {
	// Snapshot returns the state as far as this server has applied it.
	Snapshot() *state.Snapshot
	// Commit sets the time of a command and commits it.
	Commit(ctx context.Context, cmd state.UpdateAlerts) error
	// Webhooks returns the webhook setting of each other server by its ID, or nil for one that does not respond.
	Webhooks(ctx context.Context) map[string]*api.AgentWebhook
	// Observe records the result of work that raises a condition if it keeps failing.
	Observe(code state.ConditionCode, err error)
}

// Notifier sends alerts and heartbeats from one server.
type Notifier struct {
	cfg         Config
	peerWebhook atomic.Pointer[api.AgentWebhook] // nil unless another server is known to have one
	listed      atomic.Pointer[[]state.Alert]    // nil while the state is the better source

	// The remaining fields belong to the goroutine that calls check.
	tracker
	leadIndex uint64        // identifies the term whose stored alerts were loaded; 0 on a follower
	lastURL   string        // the webhook to which backoff and retryAt apply
	backoff   pause.Backoff // delays after consecutive failed deliveries
	retryAt   time.Time     // earliest time of the next delivery
}

// New returns a Notifier, which sends nothing until Run is called.
func New(c Config) *Notifier {
	return &Notifier{cfg: c, backoff: pause.Backoff{Initial: checkInterval, Max: maxBackoff}}
}

// Run sends alerts and heartbeats until ctx is canceled.
func (n *Notifier) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer panics.Wait(&wg)
	wg.Go(func() { n.sendHeartbeats(ctx) })
	wg.Go(func() { n.pollWebhooks(ctx) })

	for pause.Aligned(ctx, checkInterval) == nil {
		n.check(ctx)
	}
	return ctx.Err()
}

// List returns the alerts, oldest first. Only the leader's result is current.
func (n *Notifier) List() (all []state.Alert) {
	if listed := n.listed.Load(); listed != nil {
		return slices.Clone(*listed)
	}
	for a := range n.cfg.Cluster.Snapshot().Alerts() {
		all = append(all, *a)
	}
	return all
}

// passive reports whether the receivers and the stored alerts are still those of a restored cluster's original.
func (n *Notifier) passive() bool { return n.cfg.Cluster.Snapshot().Passive() }

// check compares the current problems with the alerts, and sends the messages that are due.
func (n *Notifier) check(ctx context.Context) {
	if n.passive() {
		return
	}

	leads := n.takeRole()
	webhook, err := n.receiver(state.AlertWebhook)
	if webhook.url != "" || len(n.alerts) > 0 {
		n.observe(leads, webhook.url != "")
	}
	n.save(ctx, leads)

	if webhook.url != n.lastURL {
		n.lastURL, n.retryAt = webhook.url, time.Time{}
		n.backoff.Reset()
	}
	if time.Now().Before(n.retryAt) && len(n.pending()) > 0 {
		return
	}

	if webhook.url != "" {
		err = n.deliver(ctx, webhook.url)
		n.save(ctx, leads)
	}
	if ctx.Err() == nil {
		n.noteDelivery(err)
	}
}

// takeRole reports whether this server is the leader. The leader takes over the stored alerts, and a follower keeps
// only those that it could not store while it led.
func (n *Notifier) takeRole() (leads bool) {
	leads, snap := n.cfg.Leads(), n.cfg.Cluster.Snapshot()
	switch {
	case !leads:
		n.leadIndex = 0
		n.dropStored(snap)
	case n.leadIndex != snap.LeadIndex():
		n.leadIndex = snap.LeadIndex()
		n.load(snap)
	}
	return leads
}

// observe passes the current problems and events to the tracker.
func (n *Notifier) observe(leads, hasWebhook bool) {
	o := n.cfg.Overview()
	if !leads && o.Cluster.Leader == "" {
		return // its state is outdated, and no leader is sending anything
	}

	seen := observation{now: time.Now(), mayFire: leads && hasWebhook, cluster: cmp.Or(n.cfg.Label(), o.Cluster.Name)}
	seen.addProblems(o)
	if seen.mayFire {
		seen.addEvents(n.cfg.Cluster.Snapshot(), o.Now)
	}
	n.update(&seen)
}

// save publishes the alerts for List, and commits their changes if this server is the leader.
func (n *Notifier) save(ctx context.Context, leads bool) {
	if !leads {
		n.listed.Store(nil)
		return
	}
	var listed []state.Alert
	for _, a := range n.alerts {
		listed = append(listed, a.Alert)
	}
	n.listed.Store(&listed)

	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	for snap := n.cfg.Cluster.Snapshot(); snap.LeadIndex() == n.leadIndex; snap = n.cfg.Cluster.Snapshot() {
		cmd := n.changes(snap)
		if len(cmd.Put)+len(cmd.Delete) == 0 {
			return
		}
		if err := n.cfg.Cluster.Commit(ctx, cmd); err != nil {
			// This needs no condition: the messages are still sent, and Raft's failures have their own.
			n.cfg.Log.Warn("cannot store the alerts; another leader may repeat them", "error", err)
			return
		}
	}
}

// noteDelivery schedules the next attempt, and maintains the condition AlertsFailing.
func (n *Notifier) noteDelivery(err error) {
	if err == nil {
		n.backoff.Reset()
	} else {
		wait := n.backoff.Next()
		n.retryAt = time.Now().Add(wait)
		n.cfg.Log.Warn("webhook delivery failed; retrying", "in", wait, "error", err)
	}

	if err == nil && n.postponed && len(n.alerts) >= state.MaxAlerts {
		err = fmt.Errorf("the maximum of %d alerts is open, so further problems have to wait", state.MaxAlerts)
	}
	n.cfg.Cluster.Observe(state.ConditionAlertsFailing, err)
}
