package state

import "time"

// Which of two allocations of a slot stays when the node of the first is back.
const (
	ReconcileBestScore       = "best_score"
	ReconcileKeepOriginal    = "keep_original"
	ReconcileKeepReplacement = "keep_replacement"
	ReconcileLongestRunning  = "longest_running"
)

// Disconnect says what becomes of a group's allocations whose nodes are disconnected or down.
type Disconnect struct {
	LostAfter         time.Duration // for which they may come back, while others stand in for them; 0: not
	StopOnClientAfter time.Duration `json:",omitempty"` // without the servers; their node then ends them; 0: never
	Replace           bool          // others take their place
	Reconcile         string        // a Reconcile constant
}

// Awaits reports whether allocations may come back although others stand in for them.
func (d *Disconnect) Awaits() bool { return d != nil && d.Replace && d.LostAfter > 0 }

func (v validation) disconnect(d *Disconnect) {
	if d == nil {
		return
	}
	switch {
	case d.LostAfter < 0 || d.StopOnClientAfter < 0:
		v.refuse("disconnect", "its times must not be negative")
	case d.LostAfter > 0 && d.StopOnClientAfter > 0:
		v.refuse("disconnect.stop_on_client_after", "excludes lost_after: what the node has stopped does not come "+
			"back; remove one of them")
	}
	switch d.Reconcile {
	case ReconcileBestScore, ReconcileKeepOriginal, ReconcileKeepReplacement, ReconcileLongestRunning:
	default:
		v.refuse("disconnect.reconcile", "must be %q, %q, %q or %q, is %q", ReconcileBestScore,
			ReconcileKeepOriginal, ReconcileKeepReplacement, ReconcileLongestRunning, d.Reconcile)
	}
}

// isAwaited reports whether an allocation's node is away and may bring it back to its slot, beside what is there now.
func (v *planVerifier) isAwaited(a *Alloc) bool {
	n := v.tx.next.Node(a.NodeID)
	return v.job.Group(a.TaskGroup).Disconnect.Awaits() && n != nil &&
		(n.Status == NodeStatusDisconnected || n.Status == NodeStatusDown)
}
