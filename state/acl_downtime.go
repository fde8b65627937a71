package state

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/drover-io/drover/state/feature"
)

// A credential is refused while either cluster time or the accepted date is past its expiry. The date may be wrong, so
// only cluster time deletes it.

// TokenEndDate returns the date at which a token with a TTL expires.
func (s *Snapshot) TokenEndDate(t *ACLToken) int64 {
	lifetime := cmp.Or(t.Period, t.TTL) // since the last renewal
	return cmp.Or(t.EndDate, s.dateAfter(t.Time+int64(t.TTL-lifetime), lifetime))
}

// InvitationEndDate returns the date at which an invitation expires.
func (s *Snapshot) InvitationEndDate(i *Invitation) int64 {
	return cmp.Or(i.EndDate, s.dateAfter(i.Time, i.TTL))
}

// dateAfter adds a lifetime to the date of a cluster time, without overflowing.
func (s *Snapshot) dateAfter(at int64, lifetime time.Duration) int64 {
	date := max(0, s.Date(at))
	return date + min(int64(lifetime), math.MaxInt64-date)
}

// reachesDate returns the cluster time of an expiry date by the present clock. It ignores one from before 1990 once the
// clock has been set, because that was no outage.
func (s *Snapshot) reachesDate(date int64) int64 {
	const unsetBefore = int64(20 * 365 * 24 * time.Hour)
	if date > maxTime || date < unsetBefore && s.Date(s.meta.LatestTime) >= unsetBefore {
		return math.MaxInt64
	}
	return date - int64(s.meta.Dates.offsetAt(s.meta.LatestTime))
}

// TokenTimeLeft returns the remaining lifetime of a token with a TTL at the given cluster time.
func (s *Snapshot) TokenTimeLeft(t *ACLToken, now int64) time.Duration {
	left := t.TTL - time.Duration(now-t.Time)
	if s.meta.Level < feature.DateChanges && t.EndDate == 0 {
		return left
	}
	return min(left, time.Duration(s.reachesDate(s.TokenEndDate(t))-now))
}

// TokenExpired is like ACLToken.Expired, but also checks the accepted date.
func (s *Snapshot) TokenExpired(t *ACLToken, now int64) bool {
	return t.TTL > 0 && s.TokenTimeLeft(t, now) <= 0
}

// InvitationEnd is like Invitation.Until, but also checks the accepted date, except for bootstrap invitations.
func (s *Snapshot) InvitationEnd(i *Invitation) int64 {
	if i.TTL > MaxInvitation || s.meta.Level < feature.DateChanges && i.EndDate == 0 {
		return i.Until()
	}
	return min(i.Until(), s.reachesDate(s.InvitationEndDate(i)))
}

// keepEndDates stores the expiry dates that credentials had in a state with other clock offsets.
func (s *Snapshot) keepEndDates(previous *Snapshot) {
	if previous.meta.Level < feature.DateChanges || s.meta.Dates == nil && previous.meta.Dates == nil {
		return
	}

	for _, t := range slices.Collect(s.ACLTokens()) {
		if t.TTL > 0 {
			row := *t
			row.EndDate = previous.TokenEndDate(t)
			tableOf[ACLToken](s).insert(&row)
		}
	}

	for _, i := range slices.Collect(s.Invitations()) {
		row := *i
		row.EndDate = previous.InvitationEndDate(i)
		tableOf[Invitation](s).insert(&row)
	}
}
