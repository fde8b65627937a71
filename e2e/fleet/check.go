package fleet

import (
	"context"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Verdict describes the correctness of a cluster's state after a benchmark, as reported by its API.
type Verdict struct {
	Live          int // allocations reported as running
	Lost          int // desired allocations that do not exist
	Doubled       int // surplus allocations: duplicates, and those beyond a job's count
	NotRunning    int // desired allocations that exist but are not running
	Overcommitted int // nodes whose allocations reserve more than the node's capacity
	NotReady      int // nodes that are not ready
	HashesEqual   bool
	Differs       []string // tables that differ between servers
	Index         uint64   // the index at which the servers were compared
}

// slot identifies an allocation by job and index.
type slot struct {
	job   string
	index int
}

// Check reads every allocation and node through the API and compares the servers' states. wanted maps job IDs to their
// counts. No writes may be in progress.
func Check(ctx context.Context, servers Servers, views []*api.StateView, wanted map[string]int) (v Verdict, err error) {
	leader, err := servers.Leader(ctx)
	if err != nil {
		return v, err
	}
	live := map[slot]int{}
	reserved := map[string]state.AllocResources{}
	err = Pages(func(q api.QueryOptions) ([]api.AllocListItem, api.QueryMeta, error) {
		return leader.API.Allocations(ctx, q)
	}, func(a api.AllocListItem) {
		v.observe(a, live, reserved)
	})
	if err != nil {
		return v, fmt.Errorf("list the allocations: %w", err)
	}
	v.count(live, wanted)
	err = Pages(func(q api.QueryOptions) ([]api.NodeListItem, api.QueryMeta, error) { return leader.API.Nodes(ctx, q) },
		func(n api.NodeListItem) {
			if h, r := reserved[n.ID], n.Resources; h.CPU > r.CPU || h.MemoryMB > r.MemoryMB || h.DiskMB > r.DiskMB {
				v.Overcommitted++
			}
			if n.Status != state.NodeStatusReady {
				v.NotReady++
			}
		})
	if err != nil {
		return v, fmt.Errorf("list the nodes: %w", err)
	}
	v.compare(views)
	return v, nil
}

// observe adds an allocation to the live slots and to its node's reserved resources.
func (v *Verdict) observe(a api.AllocListItem, live map[slot]int, reserved map[string]state.AllocResources) {
	if a.ClientStatus == state.ClientComplete || a.ClientStatus == state.ClientFailed {
		return // a terminal allocation reserves nothing
	}
	h := reserved[a.NodeID]
	reserved[a.NodeID] = state.AllocResources{CPU: h.CPU + a.Resources.CPU, MemoryMB: h.MemoryMB + a.Resources.MemoryMB,
		DiskMB: h.DiskMB + a.Resources.DiskMB}
	if a.DesiredStatus != state.DesiredRun {
		return
	}
	live[slot{a.JobID, a.Index}]++
	if a.ClientStatus == state.ClientRunning {
		v.Live++
	} else {
		v.NotRunning++
	}
}

// count compares the live allocations with the desired ones.
func (v *Verdict) count(live map[slot]int, wanted map[string]int) {
	for job, count := range wanted {
		for i := range count {
			if live[slot{job, i}] == 0 {
				v.Lost++
			}
		}
	}
	for at, n := range live {
		if at.index >= wanted[at.job] {
			v.Doubled += n // the slot is not desired at all
		} else {
			v.Doubled += n - 1
		}
	}
}

// compare records whether the servers have the same state.
func (v *Verdict) compare(views []*api.StateView) {
	v.Differs = Differences(views)
	v.HashesEqual = len(views) > 0 && len(v.Differs) == 0
	if len(views) > 0 {
		v.Index = views[0].Index
	}
}

// Differences returns the tables in which any server differs from the first, and the servers that are at a different
// index.
func Differences(views []*api.StateView) (differs []string) {
	for _, other := range views {
		first := views[0]
		if other.Index != first.Index || len(other.Tables) != len(first.Tables) {
			differs = append(differs, fmt.Sprintf("%s is at index %d", other.NodeID, other.Index))
			continue
		}
		for i, t := range other.Tables {
			if t != first.Tables[i] && !slices.Contains(differs, t.Name) {
				differs = append(differs, t.Name)
			}
		}
	}
	return differs
}

// Pages reads all pages of a list and calls each for every item.
func Pages[T any](read func(api.QueryOptions) ([]T, api.QueryMeta, error), each func(T)) error {
	q := api.QueryOptions{PerPage: api.MaxPage}
	for {
		items, meta, err := read(q)
		if err != nil {
			return err
		}
		for _, item := range items {
			each(item)
		}
		if meta.NextToken == "" {
			return nil
		}
		q.NextToken = meta.NextToken
	}
}
