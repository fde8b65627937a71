package csiapi

import (
	"maps"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
)

// usageLifetime covers a few of the reports that nodes send every 30 seconds.
const usageLifetime = 2 * time.Minute

// Usages holds the recent usage of volumes by state.CSIVolume.ID. It changes too often to be stored in the log. The
// zero value is empty, and it is safe for concurrent use.
type Usages struct {
	mu      sync.Mutex
	reports map[string]usageReport
	pruned  time.Time
}

type usageReport struct {
	usage *api.CSIUsage
	at    time.Time
}

// Put records a node's report.
func (u *Usages) Put(id string, usage *api.CSIUsage) {
	u.mu.Lock()
	defer u.mu.Unlock()

	if u.reports == nil {
		u.reports = map[string]usageReport{}
	}
	u.reports[id] = usageReport{usage, time.Now()}

	if time.Since(u.pruned) > usageLifetime {
		u.pruned = time.Now()
		maps.DeleteFunc(u.reports, func(_ string, r usageReport) bool { return time.Since(r.at) > usageLifetime })
	}
}

// Of returns the usage of a volume, or nil.
func (u *Usages) Of(id string) *api.CSIUsage {
	u.mu.Lock()
	defer u.mu.Unlock()

	if r := u.reports[id]; time.Since(r.at) <= usageLifetime {
		return r.usage
	}
	return nil
}
