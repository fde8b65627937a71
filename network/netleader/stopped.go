package netleader

import (
	"cmp"
	"encoding/json"
	"hash/fnv"
	"maps"
	"reflect"
	"slices"

	"github.com/drover-io/drover/state"
)

// maxStoppedBytes limits the routes of a namespace's stopped jobs, which do not count against its share.
const maxStoppedBytes = 1 << 20

// stoppedIndex tracks the routes of stopped jobs.
type stoppedIndex struct {
	routes  map[state.JobKey][]state.StoppedRoute
	changed bool // since the last call of addTo
}

// update refreshes the routes of a job.
func (x *stoppedIndex) update(snap *state.Snapshot, job state.JobKey) {
	current := snap.StoppedRoutes(job)
	if reflect.DeepEqual(current, x.routes[job]) {
		return
	}

	x.routes[job], x.changed = current, true
	if current == nil {
		delete(x.routes, job)
	}
}

// addTo sets the stopped routes of owners, and includes them in its digest.
func (x *stoppedIndex) addTo(owners *state.HostOwners) {
	x.changed = false
	byName := func(a, b state.JobKey) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.ID, b.ID))
	}

	size, digest := map[string]int{}, fnv.New64a()
	for _, job := range slices.SortedFunc(maps.Keys(x.routes), byName) {
		encoded, _ := json.Marshal(x.routes[job]) // never fails
		if size[job.Namespace]+len(encoded) > maxStoppedBytes {
			continue
		}

		size[job.Namespace] += len(encoded)
		owners.Stopped = append(owners.Stopped, x.routes[job]...)
		_, _ = digest.Write(encoded) // never fails
	}
	if owners.Stopped != nil {
		owners.Digest += digest.Sum64()
	}
}
