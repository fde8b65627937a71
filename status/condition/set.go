package condition

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/state"
)

const (
	maxMessageBytes = 1024
	// The servers reject a node with more than maxOnNode conditions. maxPerCode keeps one code from using them all.
	maxOnNode, maxPerCode = 64, 16
)

// Set holds the conditions of one agent. The zero value is empty, and it is safe for concurrent use.
type Set struct {
	mu      sync.Mutex
	failing map[key]*entry
}

type key struct {
	code    state.ConditionCode
	subject string
}

// entry is work that has failed recently.
type entry struct {
	failedAt    time.Time // first failure
	recoveredAt time.Time // first success since the last failure; zero if there was none
	expiresAt   time.Time // zero if its kind does not expire
	raised      bool
	message     string // see Kind.UpdateAfter
	messageAt   time.Time
}

func (e *entry) expired(now time.Time) bool { return !e.expiresAt.IsZero() && now.After(e.expiresAt) }

// Observe records the result of one attempt, and reports whether that raised or cleared the condition.
func (s *Set) Observe(code state.ConditionCode, subject string, err error) (changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	k, now := key{code, subject}, time.Now()
	if err == nil {
		return s.succeeded(k, now)
	}

	e, kind := s.failing[k], KindOf(code)
	if e == nil || e.expired(now) {
		if s.failing == nil {
			s.failing = map[key]*entry{}
		}
		e = &entry{failedAt: now}
		s.failing[k] = e
	}
	e.recoveredAt = time.Time{}
	if kind.ExpireAfter > 0 {
		e.expiresAt = now.Add(kind.ExpireAfter)
	}
	if e.raised && kind.UpdateAfter > 0 && now.Sub(e.messageAt) >= kind.UpdateAfter {
		e.message, e.messageAt = capped.Text(err.Error(), maxMessageBytes), now
	}
	if e.raised || now.Sub(e.failedAt) < kind.RaiseAfter {
		return false
	}

	e.raised, e.message, e.messageAt = true, capped.Text(err.Error(), maxMessageBytes), now
	return true
}

func (s *Set) replace(code state.ConditionCode, all []state.Condition) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.failing == nil {
		s.failing = map[key]*entry{}
	}
	maps.DeleteFunc(s.failing, func(k key, _ *entry) bool { return k.code == code })
	for _, c := range all {
		e := &entry{failedAt: time.Unix(0, c.Since), raised: true, message: capped.Text(c.Message, maxMessageBytes)}
		s.failing[key{code, c.Subject}] = e
	}
}

func (s *Set) succeeded(k key, now time.Time) (cleared bool) {
	e := s.failing[k]
	if e == nil {
		return false
	}

	if e.recoveredAt.IsZero() {
		e.recoveredAt = now
	}
	if e.raised && now.Sub(e.recoveredAt) < KindOf(k.code).ClearAfter {
		return false
	}

	delete(s.failing, k)
	return e.raised
}

// Retain forgets a code's results for all subjects but the given ones, because their work is no longer attempted.
func (s *Set) Retain(code state.ConditionCode, subjects ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.failing, func(k key, _ *entry) bool {
		return k.code == code && !slices.Contains(subjects, k.subject)
	})
}

// List returns the raised conditions, sorted by code and subject.
func (s *Set) List() (all []state.Condition) {
	s.mu.Lock()
	defer s.mu.Unlock()

	now := time.Now()
	maps.DeleteFunc(s.failing, func(_ key, e *entry) bool { return e.expired(now) })

	for k, e := range s.failing {
		if e.raised {
			all = append(all, state.Condition{
				Code: k.code, Subject: k.subject, Since: e.failedAt.UnixNano(), Message: e.message,
			})
		}
	}
	slices.SortFunc(all, func(a, b state.Condition) int {
		return cmp.Or(cmp.Compare(a.Code, b.Code), cmp.Compare(a.Subject, b.Subject))
	})
	return all
}

// OnNode returns the raised conditions that the agent reports with its node.
func (s *Set) OnNode() (all []state.Condition) {
	counts := map[state.ConditionCode]int{}
	for _, c := range s.List() {
		counts[c.Code]++
		if KindOf(c.Code).OnNode && counts[c.Code] <= maxPerCode && len(all) < maxOnNode {
			all = append(all, c)
		}
	}
	return all
}

// Counts returns the number of raised conditions for every code.
func (s *Set) Counts() map[string]int {
	counts := map[string]int{}
	for _, k := range Kinds() {
		counts[string(k.Code)] = 0
	}
	for _, c := range s.List() {
		counts[string(c.Code)]++
	}
	return counts
}
