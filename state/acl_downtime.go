package state

import (
	"slices"
	"time"

	"github.com/drover-io/drover/internal/feature"
)

// Credentials also age while cluster time pauses. An outage looks like a start with a clock that is ahead, so it only
// makes the cluster refuse them: they are deleted by cluster time, and work again if the date is taken back.

// downtimeSince returns for how long the cluster has had no leader since a cluster time, or since its last restore.
func (s *Snapshot) downtimeSince(at int64) time.Duration {
	if s.meta.Level < feature.DateChanges {
		return 0
	}

	at = max(at, s.meta.RestoredAt)
	first := s.meta.Dates.offsetAt(at)
	last, total := first, time.Duration(0)
	for _, o := range s.meta.Dates.after(at) {
		wasBehind := last < first-minDateJump // as after a start without a battery
		if step := o.Ahead - last; step >= minDateJump && (o.Correction == 0 || wasBehind) {
			total += step
		}
		last = o.Ahead
	}
	return max(0, min(total, last-first))
}

// tokenDowntime returns the downtime since a token was created or last renewed.
func (s *Snapshot) tokenDowntime(t *ACLToken) time.Duration {
	if t.Period > 0 {
		return s.downtimeSince(t.Time + int64(t.TTL-t.Period))
	}
	return s.downtimeSince(t.Time)
}

// TokenTimeLeft returns the remaining lifetime of a token with a TTL at the given cluster time.
func (s *Snapshot) TokenTimeLeft(t *ACLToken, now int64) time.Duration {
	return t.TTL - time.Duration(now-t.Time) - s.tokenDowntime(t)
}

// TokenExpired is like ACLToken.Expired, but also counts the time without a leader.
func (s *Snapshot) TokenExpired(t *ACLToken, now int64) bool {
	return t.TTL > 0 && s.TokenTimeLeft(t, now) <= 0
}

// InvitationEnd is like Invitation.Until, but also counts the time without a leader.
func (s *Snapshot) InvitationEnd(i *Invitation) int64 {
	return i.Until() - int64(s.downtimeSince(i.Time))
}

// deductDowntime shortens the credentials of a restored state by the downtime that they had in the previous state.
func (s *Snapshot) deductDowntime(previous *Snapshot) {
	for _, t := range slices.Collect(s.ACLTokens()) {
		if down := previous.tokenDowntime(t); down > 0 && t.TTL > 0 {
			row := *t
			row.TTL = max(1, t.TTL-down)
			tableOf[ACLToken](s).insert(&row)
		}
	}

	for _, i := range slices.Collect(s.Invitations()) {
		if down := previous.downtimeSince(i.Time); down > 0 {
			row := *i
			row.TTL = max(1, i.TTL-down)
			tableOf[Invitation](s).insert(&row)
		}
	}
}
