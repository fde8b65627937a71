package csinode

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
	"github.com/drover-io/drover/volumes/csi"
)

const (
	workMount = "mount it"
	// nearlyFull is the share of a volume's bytes or inodes from which it is reported.
	nearlyFull = 0.9
)

// attempt identifies work on a volume that the runner retries for an allocation.
type attempt struct{ work, key, allocID string }

// noteResult records the result of an attempt, and reports whether it is a new kind of failure.
func (m *Manager) noteResult(work string, use runtime.VolumeUse, err error) bool {
	m.mu.Lock()
	defer m.mu.Unlock()

	k := attempt{work, use.Key, use.AllocID}
	changed := csi.Code(err) != csi.Code(m.failures[k])
	if changed {
		signal(m.checkNow)
	}
	if err == nil {
		delete(m.failures, k)
		return false
	}
	m.failures[k] = err
	return changed
}

// observeFailures turns the failures into conditions, which would expire between two slow attempts. It takes its
// previous result.
func (m *Manager) observeFailures(ctx context.Context, before map[attempt]error) map[attempt]error {
	m.mu.Lock()
	defer m.mu.Unlock()

	failing := map[attempt]error{}
	for k, err := range m.failures {
		failing[attempt{work: k.work, key: k.key}] = err
		condition.ObserveVolume(ctx, k.key, k.work, err)
	}
	for k := range before {
		condition.ObserveVolume(ctx, k.key, k.work, failing[k])
	}
	return failing
}

// Stats returns the plugin's last report on a mounted volume. It is zero if there is none.
func (m *Manager) Stats(use runtime.VolumeUse) csi.Stats {
	records := m.recordsOf(use)
	if len(records) != 1 {
		return csi.Stats{}
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	return m.stats[records[0].Name]
}

// measure reads the statistics of a mounted volume, and reports one that is nearly full or abnormal.
func (m *Manager) measure(ctx context.Context, v *volume, use runtime.VolumeUse, claim *state.CSIMount) {
	m.mu.Lock()
	delete(m.stats, v.Name)
	in := m.bestNodeInstance(v.Plugin)
	m.mu.Unlock()
	if in == nil || m.statusOf(in).problem != "" { // the node reports each plugin's health
		return
	}

	op, unlock, err := m.begin(ctx, v, in.nodePlugin(m.statusOf(in)))
	if err != nil {
		return
	}
	defer unlock()
	if !op.v.Targets[use.AllocID].Verified {
		return
	}

	stats, err := op.plugin.Stats(ctx, op.request(use.AllocID, claim))
	m.mu.Lock()
	m.stats[v.Name] = stats
	m.mu.Unlock()
	if csi.Code(err) != codes.Unimplemented {
		condition.ObserveVolume(ctx, use.Key, "read its statistics", err)
	}
	if err != nil {
		return
	}

	findings := map[string]error{"health": nil, "space": nil, "inodes": nil}
	if stats.Abnormal != "" {
		findings["health"] = fmt.Errorf("its plugin reports: %s", stats.Abnormal)
	}
	for aspect, u := range map[string]csi.Usage{"space": stats.Bytes, "inodes": stats.Inodes} {
		if u.Total > 0 && float64(u.Used) >= nearlyFull*float64(u.Total) {
			findings[aspect] = fmt.Errorf("it uses at least %.0f%% of its %s; delete files or expand it",
				100*nearlyFull, aspect)
		}
	}
	for aspect, finding := range findings {
		condition.Observe(ctx, state.ConditionVolumeImpaired, aspect+": "+use.Key, finding)
	}
}
