package alerts

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

const (
	// debounce is how long a problem must be present before it fires, and absent before it is resolved.
	debounce = 30 * time.Second
	// retention is how long the messages of an alert that has ended wait for the webhook.
	retention = 72 * time.Hour
)

// tracker decides when alerts fire and end. It uses no clock or I/O.
type tracker struct {
	alerts    []*tracked          // oldest first
	waiting   map[string]sighting // causes and events without an alert, by key
	lastStamp int64               // the highest FiredAt or ResolvedAt
	postponed bool                // an alert was due, but there was no room for it
}

// sighting records when something was first and last seen.
type sighting struct{ first, last time.Time }

// tracked is an alert, with what only this server knows about it.
type tracked struct {
	state.Alert
	stored    bool      // it has been in the state
	goneSince time.Time // zero while its problem is present
	endedAt   time.Time // when this server first saw it as an event or as resolved
	refusals  int       // error responses to its next message
}

// update fires, resolves and removes alerts.
func (t *tracker) update(o *observation) {
	open := map[string]bool{}
	for _, a := range slices.Clone(t.alerts) {
		if !a.Event && a.ResolvedAt == 0 {
			t.resolveIfGone(a, o)
		}

		if a.Event || a.ResolvedAt != 0 {
			a.endedAt = cmp.Or(a.endedAt, o.now)
		}
		if a.expired(o) {
			t.remove(a)
		} else if a.ResolvedAt == 0 {
			open[a.Key] = true
		}
	}

	if t.waiting == nil {
		t.waiting = map[string]sighting{}
	}
	maps.DeleteFunc(t.waiting, func(key string, s sighting) bool {
		isCause, present := o.present[key]
		return open[key] || present && !isCause || o.now.Sub(s.last) >= debounce
	})

	t.postponed = false
	for _, a := range o.candidates {
		if !open[a.Key] {
			t.fireIfDue(*a, o)
		}
	}
}

func (t *tracker) resolveIfGone(a *tracked, o *observation) {
	_, present := o.present[a.Key]
	switch {
	case present || o.incomplete:
		a.goneSince = time.Time{}
	case a.goneSince.IsZero():
		a.goneSince = o.now
	case o.now.Sub(a.goneSince) >= debounce:
		a.ResolvedAt, a.EndsAt = t.stamp(o.now), max(a.StartsAt, a.goneSince.UnixNano())
	}
}

// expired reports whether an alert can be forgotten without a further message.
func (a *tracked) expired(o *observation) bool {
	age := o.now.Sub(a.endedAt)
	if !a.Event {
		return a.ResolvedAt != 0 && age > retention
	}

	// An event outlasts its window, so that a leader whose clock is behind does not send it again.
	return !o.present[a.Key] && (a.Sent && age > 2*eventWindow || age > retention)
}

func (t *tracker) fireIfDue(a state.Alert, o *observation) {
	first := cmp.Or(t.waiting[a.Key].first, o.now)
	t.waiting[a.Key] = sighting{first, o.now}

	isDue := a.Event || o.now.Sub(first) >= debounce
	if !o.mayFire || !isDue {
		return
	}
	if t.postponed || !t.makeRoom() {
		t.postponed = true
		return
	}

	a.FiredAt = t.stamp(o.now)
	a.StartsAt = cmp.Or(a.StartsAt, first.UnixNano())
	t.alerts = append(t.alerts, &tracked{Alert: a})
}

// makeRoom reports whether another alert fits. If necessary, it drops the oldest one that began and ended without the
// webhook's knowledge.
func (t *tracker) makeRoom() bool {
	if len(t.alerts) < state.MaxAlerts {
		return true
	}

	i := slices.IndexFunc(t.alerts, func(a *tracked) bool { return a.ResolvedAt != 0 && !a.Sent })
	if i >= 0 {
		t.remove(t.alerts[i])
	}
	return i >= 0
}

// stamp returns a time that is later than all earlier results, even if the clock has gone back.
func (t *tracker) stamp(now time.Time) int64 {
	t.lastStamp = max(t.lastStamp+1, now.UnixNano())
	return t.lastStamp
}

func (t *tracker) remove(a *tracked) {
	t.alerts = slices.DeleteFunc(t.alerts, func(other *tracked) bool { return other == a })
}

// load takes over the stored alerts.
func (t *tracker) load(snap *state.Snapshot) {
	t.dropStored(snap)

	var all []*tracked
	for a := range snap.Alerts() {
		all = append(all, &tracked{Alert: *a, stored: true})
		t.lastStamp = max(t.lastStamp, a.FiredAt, a.ResolvedAt)
	}
	all = append(all, t.alerts...)

	t.alerts = all[:min(len(all), state.MaxAlerts)]
	slices.SortFunc(t.alerts, func(a, b *tracked) int { return cmp.Compare(a.FiredAt, b.FiredAt) })
}

// dropStored forgets the alerts that have been stored, and those for whose problem another leader has opened one.
func (t *tracker) dropStored(snap *state.Snapshot) {
	open := map[string]bool{}
	for a := range snap.Alerts() {
		open[a.Key] = a.ResolvedAt == 0
	}
	t.alerts = slices.DeleteFunc(t.alerts, func(a *tracked) bool {
		return a.stored || open[a.Key] || snap.Alert(a.FiredAt) != nil
	})
}

// changes returns the next command that brings the state closer to the tracked alerts, and notes which are stored.
func (t *tracker) changes(snap *state.Snapshot) state.UpdateAlerts {
	cmd := state.UpdateAlerts{Term: snap.LeadTerm()}
	wanted := map[int64]bool{}
	for _, a := range t.alerts {
		row := snap.Alert(a.FiredAt)
		wanted[a.FiredAt], a.stored = true, row != nil

		current := row != nil && row.Sent == a.Sent && row.ResolvedAt == a.ResolvedAt
		if !current && len(cmd.Put) < alertsPerCommit {
			cmd.Put = append(cmd.Put, a.Alert)
		}
	}

	for row := range snap.Alerts() {
		if !wanted[row.FiredAt] {
			cmd.Delete = append(cmd.Delete, row.FiredAt)
		}
	}
	return cmd
}
