package poolplan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// Warnings returns what the author of a job should know about its pool volumes.
func Warnings(snap *state.Snapshot, j *state.Job) (out []string) {
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		var replicated, unreplicated []string
		for _, r := range snap.VolumeRequests(j, g) {
			v := snap.Volume(snap.VolumeKey(j.Namespace, r.SourceOf(0), r.Named()))
			policy, pooled := policyOf(snap, j, &r, v)
			texts := append(requestWarnings(snap, j, &r, v), sharingWarnings(snap, j, g, &r, v)...)
			if pooled && !r.ReadOnly {
				texts = append(texts, failoverWarnings(snap, g, &r, &policy)...)
			}
			for _, text := range texts {
				out = append(out, fmt.Sprintf("group %q, volume %q: %s", g.Name, r.Name, text))
			}
			if policy.Replicas > 0 && !r.ReadOnly {
				replicated = append(replicated, r.Name)
			} else if pooled && r.At == "" {
				unreplicated = append(unreplicated, r.Name)
			}
		}
		if len(replicated) > 0 && len(unreplicated) > 0 {
			out = append(out, fmt.Sprintf("group %q cannot fail over: volume %q has replicas, but volume %q has none",
				g.Name, replicated[0], unreplicated[0]))
		}
	}
	return out
}

// Caveats says when the volumes of a job's singletons fail over, and what they lose then.
func Caveats(snap *state.Snapshot, j *state.Job) (out []string) {
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		for _, r := range snap.VolumeRequests(j, g) {
			policy, _ := policyOf(snap, j, &r, snap.Volume(snap.VolumeKey(j.Namespace, r.SourceOf(0), r.Named())))
			if g.Singleton && policy.Replicas > 0 && !r.ReadOnly && toleratesFailover(&policy) {
				out = append(out, fmt.Sprintf("group %q, volume %q: fails over to a replica %s after its node goes "+
					"down; %s", g.Name, r.Name, policy.Wait(), describeLoss(&policy)))
			}
		}
	}
	return out
}

// toleratesFailover reports whether max_loss allows what an ordinary failover loses.
func toleratesFailover(policy *state.VolumePolicy) bool {
	return policy.LossLimit() > policy.Interval()+state.LeaseFenceAfter
}

func describeLoss(policy *state.VolumePolicy) string {
	return fmt.Sprintf("replication is asynchronous, so a failover loses the writes since the last transfer, which "+
		"starts every %s", policy.Interval())
}

// policyOf returns the policy of a request's volume once the job runs, and whether that will be a pool volume.
func policyOf(snap *state.Snapshot, j *state.Job, r *state.VolumeRequest, v *state.Volume) (state.VolumePolicy, bool) {
	if v == nil || v.Pool == nil {
		if snap.NewPoolVolume(j.Namespace, r, 0) == nil {
			return state.VolumePolicy{}, false
		}
		return r.Policy(), true
	}
	policy := v.Pool.Policy
	if v.Namespace == j.Namespace {
		if r.Replicas > 0 || statesReplicas(snap.Job(j.Namespace, j.ID), r.Source) {
			policy.Replicas = r.Replicas
		}
		policy.ReplicationInterval = cmp.Or(r.ReplicationInterval, policy.ReplicationInterval)
		policy.FailoverAfter = cmp.Or(r.FailoverAfter, policy.FailoverAfter)
		policy.MaxLoss = cmp.Or(r.MaxLoss, policy.MaxLoss)
	}
	return policy, true
}

// statesReplicas reports whether a stored job, which may be nil, gives a volume replicas. A next version without them
// removes them.
func statesReplicas(j *state.Job, source string) bool {
	states := func(r state.VolumeRequest) bool { return r.Source == source && r.Replicas > 0 }
	return j != nil && !j.Purge && slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool {
		return slices.ContainsFunc(g.VolumeRequests(), states)
	})
}

// requestWarnings returns why the capacity or the policy of a request will not take effect.
func requestWarnings(snap *state.Snapshot, j *state.Job, r *state.VolumeRequest, v *state.Volume) []string {
	const ignored = "capacity, replicas and snapshot schedules have no effect"
	name := r.SourceOf(0)
	switch exists := snap.VolumeExists(snap.VolumeKey(j.Namespace, name, false)); {
	case !r.ConfiguresPool():
	case snap.ConvertsForJob(j, name):
		return []string{fmt.Sprintf("%q is a directory, and its allocations stop while it is converted", name)}
	case v != nil && v.Type() == state.VolumeTypeCreated:
		return []string{fmt.Sprintf("%s, because %q is a plain directory; run %s", ignored, name,
			wording.InlineCommand("volume convert", j.Namespace, name))}
	case exists && (v == nil || v.Pool == nil):
		return []string{fmt.Sprintf("%s, because %q exists and is not a pool volume", ignored, name)}
	case exists && v.Namespace != j.Namespace:
		return []string{fmt.Sprintf("%s, because another namespace owns %q", ignored, name)}
	case exists && r.CapacityMB != 0 && r.CapacityMB < v.Pool.CapacityMB:
		return []string{fmt.Sprintf("volumes never shrink, so %q keeps its %d MiB", name, v.Pool.CapacityMB)}
	case !exists && snap.NewPoolVolume(j.Namespace, r, 0) == nil && r.CapacityMB == 0:
		return []string{fmt.Sprintf("%q does not exist; set create = true to have it created", name)}
	}
	return nil
}

// failoverWarnings says what happens to the writer of a pool volume when the primary node is lost.
func failoverWarnings(snap *state.Snapshot, g *state.TaskGroup, r *state.VolumeRequest,
	policy *state.VolumePolicy) (out []string) {
	switch {
	case policy.Replicas == 0 && (r.FailoverAfter != nil || r.ReplicationInterval != 0):
		return []string{"failover_after and replication_interval have no effect without replicas; set replicas = 1"}
	case policy.Replicas == 0 && r.MaxLoss != nil:
		return []string{"max_loss has no effect without replicas; set replicas = 1"}
	case policy.Replicas == 0:
		return nil
	case g.Singleton && !toleratesFailover(policy):
		out = append(out, fmt.Sprintf("may not fail over automatically: max_loss is %s, but a failover can lose the "+
			"replication interval of %s plus the %s that fencing takes", policy.LossLimit(), policy.Interval(),
			state.LeaseFenceAfter))
	case !g.Singleton:
		out = append(out, fmt.Sprintf("does not fail over automatically without singleton = true; if its node is "+
			"lost, run `drover volume failover %s`; %s", wording.ShellQuote(r.SourceOf(0)), describeLoss(policy)))
	}
	pools := len(slices.DeleteFunc(slices.Collect(snap.PresentNodes()), func(n *state.Node) bool {
		return n.Resources.PoolMB == 0
	}))
	if pools <= policy.Replicas {
		out = append(out, fmt.Sprintf("replicas = %d needs %d nodes with a storage pool, and the cluster has %d",
			policy.Replicas, policy.Replicas+1, pools))
	}
	return out
}
