package containerd

import (
	"slices"
	"sync"

	"github.com/opencontainers/go-digest"
)

// overlappingPulls records which pulls ran at the same time, so that images with a common layer download it once.
type overlappingPulls struct {
	mu     sync.Mutex
	others map[*pullState][]*pullState // by running pull
}

// add records a running pull, and returns the function to call when it ends.
func (o *overlappingPulls) add(p *pullState) (remove func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.others == nil {
		o.others = map[*pullState][]*pullState{}
	}

	var running []*pullState
	for other := range o.others {
		o.others[other] = append(o.others[other], p)
		running = append(running, other)
	}
	o.others[p] = running

	return func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		delete(o.others, p)
	}
}

// delivered reports whether a registry has sent a blob to another pull with the same recipient as p.
func (o *overlappingPulls) delivered(p *pullState, blob digest.Digest) bool {
	o.mu.Lock()
	defer o.mu.Unlock()

	return slices.ContainsFunc(o.others[p], func(other *pullState) bool {
		return other.Has(blob) && other.recipient() == p.recipient() // in this order: a download can need credentials
	})
}
