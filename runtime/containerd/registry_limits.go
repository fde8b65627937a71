package containerd

import (
	"crypto/sha256"
	"maps"
	"sync"
	"time"
)

const (
	// maxLimit is the longest Retry-After that is honored.
	maxLimit = time.Hour
	// Without a Retry-After, the wait doubles up to maxGuessedLimit, if each refusal comes within limitMemory of the
	// end of the last wait.
	maxGuessedLimit = 5 * time.Minute
	limitMemory     = time.Minute
)

// limitKey identifies the requests that a rate limit applies to. A login has its own allowance, and the same name can
// be another host for each owner of a pull.
type limitKey struct {
	host, owner string
	auth        [sha256.Size]byte
}

func (p *pullState) authHash() [sha256.Size]byte {
	return sha256.Sum256([]byte(p.auth.Username + "\x00" + p.auth.Password))
}

// rateLimits holds the hosts that have answered 429. All pulls of a node share it, so that neither a restart nor a
// replacement of a task asks again early.
type rateLimits struct {
	mu    sync.Mutex
	byKey map[limitKey]rateLimit
}

type rateLimit struct {
	refusal *refusal
	wait    time.Duration
	until   time.Time
}

// check returns how much longer a host takes no requests, and its last refusal.
func (l *rateLimits) check(key limitKey) (*refusal, time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	limit, ok := l.byKey[key]
	if !ok {
		return nil, 0
	}
	return limit.refusal, time.Until(limit.until)
}

// record starts a wait and returns its length. initial is that of the first wait if the host names none.
func (l *rateLimits) record(key limitKey, r *refusal, initial time.Duration) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.byKey, func(_ limitKey, old rateLimit) bool { return time.Since(old.until) > limitMemory })
	if l.byKey == nil {
		l.byKey = map[limitKey]rateLimit{}
	}

	last, wait := l.byKey[key], min(r.retryAfter, maxLimit)
	if left := time.Until(last.until); left > wait { // the answer to a concurrent request
		return left
	}
	if wait == 0 {
		wait = min(max(initial, 2*last.wait), maxGuessedLimit)
	}
	l.byKey[key] = rateLimit{r, wait, time.Now().Add(wait)}
	return wait
}
