package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// passiveFilter keeps a passive cluster from using the original's storage, from repeating its runs and migrations,
// and from starting tasks whose outgoing connections no node can block.
type passiveFilter struct{}

func (passiveFilter) rejects(spec *groupSpec, n *candidateNode) []reason {
	snap := spec.volumeSnap
	if snap == nil || !snap.Passive() || snap.IsFormerMember(n.node.ID) { // survivors keep their allocations
		return nil
	}

	isRemote := func(v state.VolumeRequest) bool { return remoteVolume(spec, &v, n) != nil }
	if spec.group.MountsInlineShares() || slices.ContainsFunc(spec.volumes, isRemote) {
		return []reason{passiveCluster{"mounts no CSI volume or network share"}}
	}

	parent := snap.Job(spec.job.Namespace, spec.job.ParentID)
	if parent != nil && parent.Periodic != nil && spec.job.SubmitTime <= snap.RestoredAt() {
		return []reason{passiveCluster{"repeats no periodic run"}}
	}
	isCommand := spec.job.OneOff != nil && spec.job.OneOff.Kind == state.OneOffBefore
	if isCommand && parent != nil && min(parent.SubmitTime, spec.job.SubmitTime) <= snap.RestoredAt() {
		return []reason{passiveCluster{"repeats no before_deploy command"}}
	}
	if len(spec.job.HookEvents()) > 0 && spec.job.SubmitTime <= snap.RestoredAt() {
		return []reason{passiveCluster{"repeats no Helm hook"}}
	}

	isReal := func(t state.Task) bool { return t.Driver != "fake" } // a simulated task opens no connection
	usesHost := slices.Contains(spec.group.NetworkModes(), state.NetworkHost)
	if snap.NoOutbound() && usesHost && slices.ContainsFunc(spec.group.Tasks, isReal) {
		return []reason{passiveHostNetwork{}}
	}
	return nil
}

type passiveCluster struct{ limit string }

func (passiveCluster) filter() string           { return filterPassive }
func (r passiveCluster) text(*groupSpec) string { return "a passive cluster " + r.limit }
func (passiveCluster) remedy(_ *groupSpec, nodes []*candidateNode) (string, int) {
	return "unless this is a rehearsal, run `drover backup resume`", len(nodes)
}

type passiveHostNetwork struct{}

func (passiveHostNetwork) filter() string { return filterPassive }

func (passiveHostNetwork) text(*groupSpec) string {
	return "a passive cluster starts no task on the host network, from which it could reach the outside"
}

func (passiveHostNetwork) remedy(_ *groupSpec, nodes []*candidateNode) (string, int) {
	return "in a rehearsal, allow that with `drover operator network set-config --rehearsal-outbound`; otherwise, " +
		"run `drover backup resume`", len(nodes)
}
