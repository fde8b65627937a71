package apps

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"
)

type write struct {
	n            int
	began, ended time.Time
}

// ledger records the results of an application's writes.
type ledger struct {
	mu         sync.Mutex
	accepted   []write
	lastErr    error     // of the latest write
	downSince  time.Time // start of the first of consecutive failed writes
	reportedAt time.Time // when `drover health` last named the application

	outage, unreported time.Duration
}

func (l *ledger) record(w write, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lastErr == nil {
		l.downSince = w.began
	}
	l.lastErr = err
	if err == nil {
		l.accepted = append(l.accepted, w)
		return
	}

	down := w.ended.Sub(l.downSince)
	l.outage = max(l.outage, down)
	l.unreported = max(l.unreported, min(down, w.ended.Sub(l.reportedAt)))
}

func (l *ledger) reported(at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reportedAt = at
}

// acceptedSince returns nil if the latest write has succeeded, and began after the given time.
func (l *ledger) acceptedSince(since time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.accepted) == 0 || l.accepted[len(l.accepted)-1].began.Before(since) {
		return cmp.Or(l.lastErr, errors.New("no new write has completed"))
	}
	return l.lastErr
}

// acknowledged returns the numbers that the application must have.
func (l *ledger) acknowledged() (numbers []int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, w := range l.accepted {
		numbers = append(numbers, w.n)
	}
	return numbers
}

// forgetSince allows the application to lose its latest writes.
func (l *ledger) forgetSince(since time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.accepted = slices.DeleteFunc(l.accepted, func(w write) bool { return w.ended.After(since) })
}

// takeOutages returns the longest outage since the last call, and the longest part of one that was not reported.
func (l *ledger) takeOutages() (outage, unreported time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	outage, unreported = l.outage, l.unreported
	l.outage, l.unreported = 0, 0
	return outage, unreported
}

func TestLedger(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	refused := errors.New("refused")

	var l ledger
	l.record(write{1, at(0), at(1)}, nil)
	l.record(write{2, at(10), at(20)}, refused)
	l.reported(at(25))
	l.record(write{3, at(30), at(40)}, refused)
	if err := l.acceptedSince(at(0)); !errors.Is(err, refused) {
		t.Errorf("during the outage: got %v, want %v", err, refused)
	}

	l.record(write{4, at(50), at(52)}, nil)
	if l.acceptedSince(at(49)) != nil || l.acceptedSince(at(51)) == nil {
		t.Error("a write must count only if it began after the given time")
	}
	if outage, unreported := l.takeOutages(); outage != 30*time.Second || unreported != 15*time.Second {
		t.Errorf("got an outage of %s with %s unreported, want 30s and 15s", outage, unreported)
	}

	l.forgetSince(at(51))
	if got := l.acknowledged(); !slices.Equal(got, []int{1}) {
		t.Errorf("got the writes %v, want [1]", got)
	}
}
