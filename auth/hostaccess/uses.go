package hostaccess

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/state"
)

// MaxPriority is the highest priority of an unprivileged job. It is the default, so that such a job cannot preempt
// those that set none.
const MaxPriority = 50

// Uses lists what makes a job privileged, in order. It leaves out the host volumes and the permissions of attached
// policies that the caller's rights grant.
func Uses(snap *state.Snapshot, caller *auth.Rights, job *state.Job) []string {
	limits := state.Namespace{
		Capabilities: &state.NamespaceCapabilities{DisableHostAccess: true, MaxPriority: MaxPriority},
	}
	uses := append(limits.Refuses(job), ownPorts(snap, job)...)

	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		uses = append(uses, tagUses(snap, job, g)...)
		for k := range g.Tasks {
			uses = append(uses, taskUses(snap, caller, job, g, &g.Tasks[k])...)
		}
	}

	for key, use := range ungrantedVolumes(snap, caller, job) {
		if snap.OffersHostVolume(key) {
			uses = append(uses, fmt.Sprintf("host volume %q", use.Name))
		}
	}
	return sortedSet(uses)
}

// NewUses is like Uses for a version that is about to be stored. It adds what that version would take from others: the
// ports that programs of the nodes hold, and the volumes of privileged jobs. Those do not make a stored job privileged,
// or it would be lost to its owner through what others do later.
func NewUses(snap *state.Snapshot, caller *auth.Rights, job *state.Job) []string {
	return sortedSet(slices.Concat(Uses(snap, caller, job), heldPorts(snap, job), unsafeVolumes(snap, caller, job)))
}

// StoredUses returns the first version of a stored job that is privileged, and why. The versions that a failed
// deployment would bring back count too. It returns nil if there is none.
func StoredUses(snap *state.Snapshot, caller *auth.Rights, job *state.Job) (version *state.Job, uses []string) {
	for _, v := range runnableVersions(snap, job) {
		if uses := Uses(snap, caller, v); len(uses) > 0 {
			return v, uses
		}
	}
	return nil, nil
}

// GroupUses lists what gives privileges to someone who enters the tasks of one group of a job.
func GroupUses(snap *state.Snapshot, caller *auth.Rights, job *state.Job, g *state.TaskGroup) []string {
	part := withOnly(job, g)
	uses := slices.Concat(Uses(snap, caller, part), UndefinedVolumes(snap, caller, part))
	if len(uses) > 0 {
		return uses
	}
	return volumesOfPrivilegedGroups(snap, caller, job, part)
}

// withOnly returns a copy of a job that has only one of its groups.
func withOnly(job *state.Job, g *state.TaskGroup) *state.Job {
	part := *job
	part.TaskGroups = []state.TaskGroup{*g}
	return &part
}

// runnableVersions returns a stored job, and the older versions that the cluster may start automatically.
func runnableVersions(snap *state.Snapshot, job *state.Job) []*state.Job {
	versions := []*state.Job{job, snap.StableVersion(job, "")}
	for i := range job.TaskGroups {
		versions = append(versions, snap.FallbackVersion(job, job.TaskGroups[i].Name))
	}
	return slices.Compact(slices.DeleteFunc(versions, func(v *state.Job) bool { return v == nil }))
}

func taskUses(
	snap *state.Snapshot, caller *auth.Rights, job *state.Job, g *state.TaskGroup, t *state.Task,
) (uses []string) {
	if len(t.Artifacts) > 0 && !snap.ConfinesDownloads(job.Namespace) {
		uses = append(uses, fmt.Sprintf("an artifact in task %q, which is downloaded with the node's network access "+
			"unless the namespace is restricted", t.Name))
	}

	task := state.JobACL{Namespace: job.Namespace, JobID: job.IdentityID(), Group: g.Name, Task: t.Name}
	for p := range auth.WorkloadPolicies(snap, task) {
		if !caller.Includes(p) {
			uses = append(uses, fmt.Sprintf("the permissions of policy %q, which is attached to it", p.Name))
		}
	}
	return uses
}

func sortedSet(texts []string) []string {
	slices.Sort(texts)
	return slices.Compact(texts)
}
