package apply

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// ResolveHooks decides whether applying jobs is an installation or an upgrade, and reduces the events of each Helm hook
// to those that are due. A hook without any gets a count of 0. An unchanged hook keeps the earlier decision.
func ResolveHooks(snap *state.Snapshot, jobs []*state.Job, stack string) {
	for _, j := range jobs {
		events := j.HookEvents()
		if len(events) == 0 {
			continue
		}

		g, operation := &j.TaskGroups[0], "-install"
		if isUpgrade(snap, j, jobs, stack) {
			operation = "-upgrade"
		}

		pod := *g.Pod
		pod.Hooks = slices.DeleteFunc(slices.Clone(events), func(e string) bool {
			return !strings.HasSuffix(e, operation)
		})
		if len(pod.Hooks) == 0 {
			g.Count, pod.Hooks = 0, []string{"pre" + operation} // which records the decision
		}
		g.Pod = &pod
	}
}

func isUpgrade(snap *state.Snapshot, hook *state.Job, jobs []*state.Job, stack string) bool {
	stored := snap.Job(hook.Namespace, hook.ID)
	if stored != nil && !stored.Stop && len(stored.HookEvents()) > 0 &&
		stored.TaskGroups[0].Pod.TemplateHash == hook.TaskGroups[0].Pod.TemplateHash {
		return strings.HasSuffix(stored.HookEvents()[0], "-upgrade")
	}

	release := slices.Clone(jobs)
	if stack != "" {
		release = slices.AppendSeq(release, snap.JobsOfStack(hook.Namespace, stack))
	}
	return slices.ContainsFunc(release, func(j *state.Job) bool {
		return j.Namespace == hook.Namespace && isInstalled(snap, snap.Job(j.Namespace, j.ID))
	})
}

// isInstalled reports whether a stored job, which may be nil, is a workload that has got past its first hooks.
func isInstalled(snap *state.Snapshot, j *state.Job) bool {
	if j == nil || j.Purge || len(j.HookEvents()) > 0 {
		return false
	}

	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		if a.CreateIndex >= j.CreateIndex {
			return true
		}
	}
	return !slices.ContainsFunc(snap.PendingHooks(j), func(p state.PendingHook) bool {
		hook := snap.Job(j.Namespace, p.Job)
		wasDeployed := j.TaskGroups[0].Count > 0 && snap.StableVersion(j, "") != nil
		return !wasDeployed && (hook == nil || slices.Contains(hook.HookEvents(), state.HookPreInstall))
	})
}
