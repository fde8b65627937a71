package state

import "time"

// Strategies for choosing between an allocation and its replacement when the original's node reconnects.
const (
	ReconcileBestScore       = "best_score"
	ReconcileKeepOriginal    = "keep_original"
	ReconcileKeepReplacement = "keep_replacement"
	ReconcileLongestRunning  = "longest_running"
)

// Disconnect controls what happens to a group's allocations when their node is disconnected or down.
type Disconnect struct {
	LostAfter         time.Duration // how long replaced allocations may still reconnect; 0 disables this
	StopOnClientAfter time.Duration `json:",omitempty"` // the node stops them after this long offline; 0 means never
	Replace           bool          // place replacements
	Reconcile         string        // a Reconcile constant
}

// Awaits reports whether allocations may reconnect after they have been replaced.
func (d *Disconnect) Awaits() bool { return d != nil && d.Replace && d.LostAfter > 0 }

func (v validation) disconnect(d *Disconnect) {
	if d == nil {
		return
	}
	switch {
	case d.LostAfter < 0 || d.StopOnClientAfter < 0:
		v.errorf("disconnect", "durations must not be negative")
	case d.LostAfter > 0 && d.StopOnClientAfter > 0:
		v.errorf("disconnect.stop_on_client_after",
			"cannot be combined with lost_after, because a stopped allocation cannot reconnect; remove one of them")
	}
	switch d.Reconcile {
	case ReconcileBestScore, ReconcileKeepOriginal, ReconcileKeepReplacement, ReconcileLongestRunning:
	default:
		v.errorf("disconnect.reconcile", "must be %q, %q, %q or %q, got %q", ReconcileBestScore,
			ReconcileKeepOriginal, ReconcileKeepReplacement, ReconcileLongestRunning, d.Reconcile)
	}
}

// mayReconnect reports whether an allocation's node is offline and may bring it back alongside its replacement.
func (v *planVerifier) mayReconnect(a *Alloc) bool {
	n := v.tx.next.Node(a.NodeID)
	return v.job.Group(a.TaskGroup).Disconnect.Awaits() && n != nil &&
		(n.Status == NodeStatusDisconnected || n.Status == NodeStatusDown)
}
