package acme

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/state"
)

const (
	// The CA's Retry-After is limited to the range that RFC 9773, 4.3.2 suggests.
	minInterval, defaultInterval, maxInterval = time.Minute, 6 * time.Hour, 24 * time.Hour
	// maxRequests limits one call of Refresh, which spreads the requests of a new leader over time.
	maxRequests = 100
	// After maxRecentIssues within recentPeriod, a window no longer advances a renewal. Otherwise a CA whose windows
	// are always in the past would use up the weekly limit of the name.
	maxRecentIssues, recentPeriod = 4, 3 * 24 * time.Hour
)

// RenewalSchedule holds a CA's suggestions of when to renew the current certificates (ARI, RFC 9773). It places no
// orders. The suggestions are only in the leader's memory, and a new leader requests them again.
//
// The zero value is empty. Only one goroutine may call Refresh.
type RenewalSchedule struct {
	mu      sync.Mutex
	entries map[key]entry

	outage  delay // applies to all requests
	backoff time.Duration
}

type key struct{ directory, serial string }

func keyOf(c *state.IssuedCertificate) key { return key{c.Directory, c.Serial} }

type entry struct {
	RenewalInfo
	next delay // of the next request
}

// delay is a period of waiting. It also ends if the date moves back.
type delay struct{ from, until time.Time }

func (d delay) covers(now time.Time) bool { return !now.Before(d.from) && now.Before(d.until) }

// RenewalSource requests the suggestion for a certificate. See Session.RenewalInfo.
type RenewalSource func(ctx context.Context, chain []byte) (RenewalInfo, error)

// Refresh requests the suggestions that are missing or outdated for the certificates that the CA at directory has
// issued. It stops at the first failure, and keeps the earlier suggestions.
func (s *RenewalSchedule) Refresh(
	ctx context.Context, snap *state.Snapshot, directory string, now time.Time, source RenewalSource,
) error {
	outdated := s.outdated(snap, directory, now)
	if snap.Passive() || s.outage.covers(now) {
		return nil
	}

	for _, issued := range outdated[:min(len(outdated), maxRequests)] {
		info, err := source(ctx, issued.Chain)
		wait := defaultInterval
		if info.RetryAfter > 0 {
			wait = min(max(info.RetryAfter, minInterval), maxInterval)
		}

		if err != nil {
			s.backoff = min(max(2*s.backoff, minInterval), defaultInterval)
			s.outage = delay{now, now.Add(max(s.backoff, min(info.RetryAfter, maxInterval)))}
			s.store(issued, info, s.outage)
			return err
		}
		s.backoff = 0
		s.store(issued, info, delay{now, now.Add(wait)})
	}
	return nil
}

// outdated forgets the certificates that are no longer renewed. It returns those for which a request is due, the most
// overdue first.
func (s *RenewalSchedule) outdated(snap *state.Snapshot, directory string, now time.Time) []*state.IssuedCertificate {
	s.mu.Lock()
	defer s.mu.Unlock()

	var due []*state.IssuedCertificate
	current := map[key]bool{}
	for c := range snap.Certificates() {
		isRenewed := c.Wanted() && c.Skipped == "" && c.Issued != nil && c.Issued.Directory == directory
		if !isRenewed || c.Issued.NotAfter <= now.UnixNano() {
			continue
		}

		current[keyOf(c.Issued)] = true
		if !s.entries[keyOf(c.Issued)].next.covers(now) {
			due = append(due, c.Issued)
		}
	}

	maps.DeleteFunc(s.entries, func(k key, _ entry) bool { return !current[k] })
	slices.SortStableFunc(due, func(a, b *state.IssuedCertificate) int {
		return s.entries[keyOf(a)].next.until.Compare(s.entries[keyOf(b)].next.until)
	})
	return due
}

func (s *RenewalSchedule) store(issued *state.IssuedCertificate, info RenewalInfo, next delay) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.entries == nil {
		s.entries = map[key]entry{}
	}
	if info.End.IsZero() {
		info = s.entries[keyOf(issued)].RenewalInfo
	}
	s.entries[keyOf(issued)] = entry{info, next}
}

// Next returns the date at which to renew a usable certificate, and the CA's explanation. The date is 0 if
// state.Snapshot.NextOrder applies: there is no suggestion, or the certificate needs an order for another reason.
func (s *RenewalSchedule) Next(c *state.Certificate, now time.Time) (date int64, explanationURL string) {
	issued := c.Issued
	if issued == nil || c.Renew || c.Failures > 0 || (c.Base && !issued.Base) {
		return 0, ""
	}
	s.mu.Lock()
	e := s.entries[keyOf(issued)]
	s.mu.Unlock()

	lifetime := time.Duration(issued.NotAfter - issued.NotBefore)
	if e.End.IsZero() || issuedSince(c, now.Add(-min(lifetime/2, recentPeriod))) >= maxRecentIssues {
		return 0, ""
	}

	// The point in the window is random, but the same for every leader.
	sum := sha256.Sum256(issued.Chain)
	fraction := float64(binary.BigEndian.Uint32(sum[:])) / (1 << 32)
	at := e.Start.Add(time.Duration(fraction * float64(e.End.Sub(e.Start))))

	// Whatever the CA says, leave time for retries.
	earliest, latest := time.Unix(0, c.Tried).Add(time.Minute), time.Unix(0, issued.NotAfter).Add(-lifetime/10)
	if at.After(latest) {
		at = latest
	}
	if at.Before(earliest) {
		at = earliest
	}
	return at.UnixNano(), e.ExplanationURL
}

func issuedSince(c *state.Certificate, since time.Time) (n int) {
	if c.Orders == nil {
		return 0
	}
	for _, o := range c.Orders.Orders {
		if o.Issued && o.Date > since.UnixNano() {
			n++
		}
	}
	return n
}
