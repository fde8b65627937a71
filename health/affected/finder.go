package affected

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// finder looks up the jobs that depend on an object. It builds an index only when a problem needs it.
type finder struct {
	snap    *state.Snapshot
	visible func(namespace string) bool
	date    int64

	volumeUsers func() map[state.Subject][]*state.Job // by volume or plugin, without Name
	routes      func() routeIndex
}

// setOf returns the visible jobs, and the parents of those that are runs. It skips nil.
func (f *finder) setOf(jobs []*state.Job) jobSet {
	set := jobSet{}
	for _, j := range jobs {
		if j == nil || !f.visible(j.Namespace) {
			continue
		}
		set[state.JobRef{Namespace: j.Namespace, ID: j.ID}] = true
		if f.snap.Job(j.Namespace, j.ParentID) != nil {
			set[state.JobRef{Namespace: j.Namespace, ID: j.ParentID}] = true
		}
	}
	return set
}

// usersOf returns the jobs that are, declare or request a subject.
func (f *finder) usersOf(s state.Subject) []*state.Job {
	switch s.Type {
	case "job":
		return []*state.Job{f.snap.Job(s.Namespace, s.ID)}
	case "service":
		return providers(f.snap, s.Namespace, s.ID)
	case "certificate":
		return f.routes().byCertificate[s.ID]
	case "volume", "plugin":
		s.Name = ""
		return f.volumeUsers()[s]
	}
	return nil
}

// exposedTo returns the jobs that a problem of something shared affects, such as a node or a namespace. Other such
// problems, like that of a driver, affect a job only through their consequences.
func (f *finder) exposedTo(p *state.Problem) []*state.Job {
	ofAllocs := []string{
		state.ProblemNode, state.ProblemNetwork, state.ProblemDNS, state.ProblemEncryption, state.ProblemMTU,
		state.ProblemSite,
	}

	switch s := p.Subject; {
	case p.Kind == state.ProblemCertificate && s.Type == "cluster":
		return f.routes().waiting
	case p.Kind == state.ProblemCertificate && s.Type == "namespace":
		return inNamespace(f.routes().skipped, s.ID)
	case p.Condition == state.ConditionIngressFailing:
		return f.routes().all
	case s.Type == "namespace":
		return inNamespace(f.liveJobs(), s.ID)
	case !slices.Contains(ofAllocs, p.Kind):
		return nil
	case s.Type == "node":
		return f.onNodes(s.ID)
	}
	return f.onNodes(p.NodeIDs...)
}

func inNamespace(jobs []*state.Job, namespace string) []*state.Job {
	return slices.DeleteFunc(slices.Clone(jobs), func(j *state.Job) bool { return j.Namespace != namespace })
}

func (f *finder) liveJobs() (jobs []*state.Job) {
	for j := range f.snap.Jobs() {
		if !j.Stop && f.visible(j.Namespace) && f.snap.JobStatus(j) != state.JobStatusDead {
			jobs = append(jobs, j)
		}
	}
	return jobs
}

// onNodes returns the jobs with an allocation that should run on one of the nodes and has no replacement.
func (f *finder) onNodes(ids ...string) (jobs []*state.Job) {
	for _, id := range ids {
		for a := range f.snap.AllocsByNode(id) {
			if a.IsToRun() && a.NextAllocation == "" {
				jobs = append(jobs, f.snap.Job(a.Namespace, a.JobID))
			}
		}
	}
	return jobs
}

// providers returns the running jobs that define a service, or else those that did in an earlier version.
func providers(snap *state.Snapshot, namespace, name string) []*state.Job {
	row := snap.ServiceName(namespace, name)
	if row == nil {
		return nil
	}

	var current, earlier []*state.Job
	for _, id := range row.Jobs {
		switch j := snap.Job(namespace, id); {
		case j == nil || j.Stop:
		case definesService(j, name):
			current = append(current, j)
		default:
			earlier = append(earlier, j)
		}
	}
	if len(current) == 0 {
		return earlier
	}
	return current
}

func definesService(j *state.Job, name string) bool {
	for i := range j.TaskGroups {
		for _, s := range j.TaskGroups[i].AllServices() {
			if s.Name == name {
				return true
			}
		}
	}
	return false
}

func (f *finder) findVolumeUsers() map[state.Subject][]*state.Job {
	users := map[state.Subject][]*state.Job{}
	for _, j := range f.liveJobs() {
		for i := range j.TaskGroups {
			for _, v := range Volumes(f.snap, j, &j.TaskGroups[i]) {
				s := state.Subject{Type: "volume", ID: v.Name, Namespace: v.Namespace}
				users[s] = append(users[s], j)
				if v.CSI != nil {
					s = state.Subject{Type: "plugin", ID: v.CSI.PluginID}
					users[s] = append(users[s], j)
				}
			}
		}
	}
	return users
}

// Volumes returns the existing volumes that a group requests.
func Volumes(snap *state.Snapshot, j *state.Job, g *state.TaskGroup) (all []*state.Volume) {
	for _, r := range snap.VolumeRequests(j, g) {
		for _, name := range r.Names(j.CountInForce(g)) {
			if v := snap.Volume(snap.VolumeKey(j.Namespace, name, r.Named())); v != nil {
				all = append(all, v)
			}
		}
	}
	return all
}
