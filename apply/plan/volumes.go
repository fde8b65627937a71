package plan

import (
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// volumeMap holds volumes that are on one node, by name.
type volumeMap map[string]localVolume

type localVolume struct {
	node   string // its name
	inPool bool   // it can move while it is in use
}

// localVolumes returns those of a job's volumes that exist on a node.
func localVolumes(snap *state.Snapshot, j *state.Job) volumeMap {
	volumes := volumeMap{}
	for _, name := range sortedMounts(j.TaskGroups...) {
		key := snap.VolumeKey(j.Namespace, name, false)
		v, n := snap.Volume(key), snap.Node(snap.VolumeNode(key))
		isOwn := slices.Contains(snap.VolumeOwner(key).Namespaces(), j.Namespace)
		isRemote := v != nil && v.Remote()
		if n != nil && isOwn && !isRemote {
			volumes[name] = localVolume{node: n.Name, inPool: v != nil && v.Pool != nil}
		}
	}
	return volumes
}

// sortedMounts returns the names of the volumes that groups mount. Those of replicas count only if there is one.
func sortedMounts(groups ...state.TaskGroup) []string {
	names := map[string]bool{}
	for _, g := range groups {
		for _, r := range g.Volumes {
			if g.Count == 1 || g.Schedule != nil || (g.Count > 1 && !r.PerAlloc) {
				names[r.SourceOf(0)] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(names))
}

func (m volumeMap) existing(groups ...state.TaskGroup) []string {
	return slices.DeleteFunc(sortedMounts(groups...), func(name string) bool { return m[name].node == "" })
}

// connectedGroups partitions the groups of a job into those that must share a node because of their volumes.
func (m volumeMap) connectedGroups(j *state.Job) (sets [][]state.TaskGroup) {
	for _, g := range j.TaskGroups {
		own := m.existing(g)
		for _, r := range g.Volumes {
			if r.Create && !r.PerAlloc {
				own = append(own, r.Source)
			}
		}
		if len(own) == 0 {
			continue
		}

		var set []state.TaskGroup
		sets = slices.DeleteFunc(sets, func(other []state.TaskGroup) bool {
			shares := slices.ContainsFunc(sortedMounts(other...), func(name string) bool {
				return slices.Contains(own, name)
			})
			if shares {
				set = append(set, other...)
			}
			return shares
		})
		sets = append(sets, append(set, g))
	}
	return sets
}

// CheckSplit refuses a job that connects volumes on different nodes, unless the stored job has connected them already.
func (p Project) CheckSplit() error {
	if p.old == nil {
		return nil
	}

	m := p.volumes
	before := m.connectedGroups(p.old)
	for _, set := range m.connectedGroups(p.job) {
		names := m.existing(set...)
		if len(names) == 0 {
			continue
		}

		// A copy of the project's files is easier to move than data.
		first := names[max(0, slices.IndexFunc(names, func(name string) bool { return !IsCopy(p.job, name) }))]
		target := m[first].node
		away := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return m[name].node == target })
		wasConnected := slices.ContainsFunc(before, func(old []state.TaskGroup) bool {
			had := m.existing(old...)
			return !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(had, name) })
		})
		if len(away) == 0 || wasConnected {
			continue
		}

		return refusal(cause.DoesNotFit, "move the data, and apply again:"+p.moveCommands(away, target),
			"%s would need one node for all volumes, but %q is on %s and %q is on %s",
			strings.Join(namesOf(set), ", "), first, target, away[0], m[away[0]].node)
	}
	return nil
}

func namesOf(groups []state.TaskGroup) (names []string) {
	for _, g := range groups {
		names = append(names, g.Name)
	}
	return names
}

// moveCommands returns the commands that move volumes, each on a new line. A directory must not be in use.
func (p Project) moveCommands(names []string, node string) (text string) {
	if slices.ContainsFunc(names, func(name string) bool { return !p.volumes[name].inPool }) {
		text = "\n    " + wording.Command("job stop", p.job.Namespace, p.job.ID)
	}
	for _, name := range names {
		text += "\n    " + wording.Command("volume move", p.job.Namespace, name) + " --to " + wording.ShellQuote(node)
	}
	return text
}

// Scheduler returns the plan for a version of the project's job.
type Scheduler func(*state.Job) (*state.PlanView, error)

// PlaceVolumes returns the ID of the node for each new volume, or "" if none fits, and the plan once they are there.
// view is the plan of the job.
//
// A volume goes where its services run, unless one of them would then fit nowhere. The first step of a plan avoids that
// node while they hold its ports.
func (p Project) PlaceVolumes(view *state.PlanView, schedule Scheduler) (map[string]string, *state.PlanView, error) {
	nodes := maps.Clone(view.NewVolumes)
	if slices.ContainsFunc(p.job.TaskGroups, func(g state.TaskGroup) bool { return g.Schedule != nil }) {
		running, err := schedule(withScheduledRunning(p.job))
		if err != nil {
			return nil, nil, err
		}
		nodes = running.NewVolumes
	}

	j := p.job
	for _, set := range p.volumes.connectedGroups(p.job) {
		nodeID := p.commonNode(namesOf(set))
		elsewhere := slices.DeleteFunc(sortedMounts(set...), func(name string) bool {
			planned, isNew := nodes[name]
			return !isNew || planned == nodeID
		})
		if nodeID == "" || len(elsewhere) == 0 {
			continue
		}

		tied := tiedTo(j, namesOf(set), nodeID)
		trial, err := schedule(tied)
		if err != nil {
			return nil, nil, err
		}
		if len(p.unplaced(trial)) > len(p.unplaced(view)) {
			continue
		}

		trial.Diff = view.Diff // the ties are no edit
		j, view = tied, trial
		for _, name := range elsewhere {
			nodes[name] = nodeID
		}
	}
	return nodes, view, nil
}

// withScheduledRunning returns a job in which each scheduled group has an allocation, so that its plan has a node for
// their volumes.
func withScheduledRunning(j *state.Job) *state.Job {
	j = new(*j)
	j.TaskGroups = slices.Clone(j.TaskGroups)
	for i := range j.TaskGroups {
		if g := &j.TaskGroups[i]; g.Schedule != nil {
			g.Count, g.Schedule = 1, nil
		}
	}
	return j
}

// tiedTo returns a job in which some groups can run only on one node.
func tiedTo(j *state.Job, groups []string, nodeID string) *state.Job {
	j = new(*j)
	j.TaskGroups = slices.Clone(j.TaskGroups)
	onNode := state.Constraint{LTarget: "${node.unique.id}", Operand: "=", RTarget: nodeID}
	for _, name := range groups {
		if g := j.Group(name); !slices.Contains(g.Constraints, onNode) {
			g.Constraints = append(slices.Clip(g.Constraints), onNode)
		}
	}
	return j
}

// commonNode returns the node of all running allocations of some groups, or "".
func (p Project) commonNode(groups []string) (nodeID string) {
	for _, a := range p.running {
		if a.DesiredStatus != state.DesiredRun || !slices.Contains(groups, a.TaskGroup) {
			continue
		}
		if nodeID != "" && nodeID != a.NodeID {
			return ""
		}
		nodeID = a.NodeID
	}
	return nodeID
}

// IsCopy reports whether a volume holds one version of a project's read-only files.
func IsCopy(project *state.Job, volume string) bool {
	return strings.HasPrefix(volume, project.ID+".copy/")
}

// UnusedCopies returns the copies of a project's files that no version in snap mounts. old is the job before the last
// apply; a newer copy may belong to an apply that is about to register its version.
func UnusedCopies(snap *state.Snapshot, old *state.Job) (unused []*state.Volume) {
	for v := range snap.Volumes() {
		isOwn := v.Namespace == old.Namespace && IsCopy(old, v.Name)
		if isOwn && v.CreateIndex < old.JobModifyIndex && !v.Deleted && len(snap.VolumeOwner(v.Key()).SharedWith) == 0 {
			unused = append(unused, v)
		}
	}

	for _, version := range snap.JobVersions(old.Namespace, old.ID) {
		mounts := mountsOf(version)
		unused = slices.DeleteFunc(unused, func(v *state.Volume) bool { return mounts[v.Name].Source != "" })
	}
	return unused
}
