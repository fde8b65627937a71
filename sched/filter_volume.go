package sched

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// volumeFilter keeps allocations where their volumes are: on nodes that have them and, once they have written to one
// that no other node has, on the node with their data. Elsewhere a database would start empty.
type volumeFilter struct{}

func (volumeFilter) rejects(a *ask, n *site) (out []reason) {
	for i := range a.volumes {
		if r := lacksVolume(a, &a.volumes[i], n); r != nil {
			out = append(out, r)
		}
	}
	if n.presence == nil || n.slot == 0 {
		return out
	}
	if h, bound := n.presence.homes[a.group.Name][n.slot-1]; bound && h.node.ID != n.node.ID {
		out = append(out, dataElsewhere{volume: h.volume, node: h.node, slot: n.slot})
	}
	return out
}

// lacksVolume says why a node cannot give the group a volume, nil when it can.
func lacksVolume(a *ask, v *state.VolumeRequest, n *site) reason {
	if p := n.presence; p != nil && p.snap != nil && (n.slot > 0 || !v.PerAlloc) {
		k := state.JobKey{Namespace: a.job.Namespace, ID: a.job.ID}
		if no := p.snap.VolumeTrouble(n.node, k, a.group.Name, max(0, n.slot-1), v, n.ends...); no != nil {
			return volumeTrouble{*no}
		}
		if no := p.sharedTrouble(k.Namespace, volumeKey(a, v, n), v, n); no != nil {
			return volumeTrouble{*no}
		}
	}
	name := v.SourceOf(max(0, n.slot-1))
	there, has := n.node.HostVolumes[volumeKey(a, v, n)]
	if v.PerAlloc && n.slot == 0 { // of no allocation in particular: any of them will do
		name = v.Source + "[…]"
		if !has {
			there, has = anyOf(v.Source, a, n)
		}
	}
	switch {
	case !has && !v.Named(): // else the container makes it
		return noVolume{name}
	case there.ReadOnly && a.group.Writes(v.Name):
		return readOnlyVolume{name, v.Name}
	}
	return nil
}

// in has the ask use the volumes that their names mean in a snapshot.
func (a *ask) in(snap *state.Snapshot) *ask {
	a.owners, a.volumes = snap, snap.VolumeRequests(a.job, a.group)
	return a
}

// volumeKey is the key of the volume that a request means in the job's namespace.
func volumeKey(a *ask, v *state.VolumeRequest, n *site) string {
	name := v.SourceOf(max(0, n.slot-1))
	if a.owners == nil {
		return name
	}
	return a.owners.VolumeKey(a.job.Namespace, name, v.Named())
}

// sharedTrouble says which writer on any node keeps an allocation from writing to a shared volume.
func (p *presence) sharedTrouble(namespace, name string, v *state.VolumeRequest, n *site) *state.VolumeTrouble {
	if v.ReadOnly || !n.node.HostVolumes[name].Shared {
		return nil
	}
	writers, known := p.writers[name]
	if !known {
		if p.writers == nil {
			p.writers = map[string][]state.VolumeWriter{}
		}
		writers = p.snap.SharedWriters(name)
		p.writers[name] = writers
	}
	return p.snap.WriterTrouble(namespace, name, v.SingleWriter(), writers, n.ends...)
}

// writerJobs are the jobs that write to the shared volumes that placement has asked for. Their end may free a volume
// without a change on any node that the waiting job can use.
func (p *presence) writerJobs() (jobs []state.JobKey) {
	for _, writers := range p.writers {
		for _, w := range writers {
			jobs = append(jobs, jobOf(w.Alloc))
		}
	}
	slices.SortFunc(jobs, compareKeys)
	return slices.Compact(jobs)
}

// anyOf finds a volume of a node that some allocation of a group with per_alloc mounts.
func anyOf(source string, a *ask, n *site) (there state.HostVolume, has bool) {
	usable := usableVolumes(a, n)
	for _, name := range slices.Sorted(maps.Keys(usable)) {
		if strings.HasPrefix(name, source+"[") {
			there, has = usable[name], true
		}
	}
	return there, has
}

// usableVolumes are the volumes of a node that the job's namespace may mount, by name.
func usableVolumes(a *ask, n *site) map[string]state.HostVolume {
	usable := map[string]state.HostVolume{}
	for key, there := range n.node.HostVolumes {
		if _, name := state.SplitVolumeKey(key); volumeKey(a, &state.VolumeRequest{Source: name}, n) == key {
			usable[name] = there
		}
	}
	return usable
}

// volumeTrouble is what speaks against a volume of an operator, or how it is used.
type volumeTrouble struct{ state.VolumeTrouble }

func (volumeTrouble) filter() string                               { return filterVolume }
func (r volumeTrouble) text(*ask) string                           { return r.Text }
func (r volumeTrouble) remedy(_ *ask, nodes []*site) (string, int) { return r.Remedy, len(nodes) }

type noVolume struct{ name string }

func (noVolume) filter() string     { return filterVolume }
func (r noVolume) text(*ask) string { return fmt.Sprintf("volume %q is not on the node", r.name) }
func (r noVolume) remedy(_ *ask, nodes []*site) (string, int) {
	return fmt.Sprintf("add host_volume %q to the client block of nodes", r.name), len(nodes)
}

func (r noVolume) here(a *ask, n *site) string {
	if names := slices.Sorted(maps.Keys(usableVolumes(a, n))); len(names) > 0 {
		return fmt.Sprintf("%s, which has %s", r.text(a), strings.Join(names, ", "))
	}
	return r.text(a)
}

type readOnlyVolume struct{ name, label string }

func (readOnlyVolume) filter() string { return filterVolume }
func (r readOnlyVolume) text(*ask) string {
	return fmt.Sprintf("volume %q is read-only on the node", r.name)
}
func (r readOnlyVolume) remedy(a *ask, nodes []*site) (string, int) {
	return fmt.Sprintf("set read_only = true in volume %q of group %s", r.label, a.group.Name), len(nodes)
}

// dataElsewhere keeps an allocation off a node because another one has its data.
type dataElsewhere struct {
	volume string
	node   *state.Node
	slot   int
}

func (dataElsewhere) filter() string { return filterVolume }

func (r dataElsewhere) text(a *ask) string {
	stands := ""
	switch {
	case r.node.Removed():
		stands = ", which was removed"
	case r.node.Status != state.NodeStatusReady:
		stands = ", which is " + r.node.Status
	case r.node.Eligibility != state.NodeEligible:
		stands = ", which takes no new work"
	}
	return fmt.Sprintf("volume %q with the data of %s[%d] is on node %s%s", r.volume, a.group.Name, r.slot-1,
		r.node.Name, stands)
}

func (r dataElsewhere) remedy(_ *ask, nodes []*site) (string, int) {
	back := "make room on node " + r.node.Name
	switch {
	case r.node.Removed():
		back = "rejoin node " + r.node.Name
	case r.node.Status != state.NodeStatusReady:
		back = "bring node " + r.node.Name + " back"
	case r.node.Eligibility != state.NodeEligible:
		back = "enable scheduling on node " + r.node.Name
	}
	return back + ", which has the data; to start without it elsewhere, purge the job and run it again", len(nodes)
}

// dataHome is the node that has an allocation's data.
type dataHome struct {
	node   *state.Node
	alloc  *state.Alloc // which wrote it last
	volume string
}

// homesOf finds, by index, the nodes with the data of a group's allocations. What an allocation of a job that was
// purged has written counts no more.
func homesOf(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) map[int]dataHome {
	if !g.MountsVolumes() {
		return nil
	}
	var homes map[int]dataHome
	for a := range snap.AllocsByJob(job.Namespace, job.ID) {
		if a.TaskGroup != g.Name || a.CreateIndex < job.CreateIndex {
			continue
		}
		if last, has := homes[a.Index]; has && newer(last.alloc, a) {
			continue
		}
		if n, volume := keptBy(snap, a, g); volume != "" {
			if homes == nil {
				homes = map[int]dataHome{}
			}
			homes[a.Index] = dataHome{node: n, alloc: a, volume: volume}
		}
	}
	return homes
}

// keptBy is a volume that the group writes to and an allocation of it has written to, with its node; "" for none.
func keptBy(snap *state.Snapshot, a *state.Alloc, g *state.TaskGroup) (*state.Node, string) {
	n := snap.Node(a.NodeID)
	if n == nil {
		return nil, ""
	}
	now := slices.DeleteFunc(g.KeptOn(n, a.Index), func(name string) bool {
		return snap.Volume(snap.VolumeKey(a.Namespace, name, true)) != nil
	})
	if len(now) == 0 || !hasStarted(a) {
		return nil, ""
	}
	if job := snap.JobVersion(a.Namespace, a.JobID, a.JobVersion); job != nil {
		if then := job.Group(a.TaskGroup); then != nil {
			for _, name := range then.KeptOn(n, a.Index) {
				if slices.Contains(now, name) {
					return n, name
				}
			}
		}
	}
	return nil, ""
}

// hasStarted reports whether a task of an allocation has ever run.
func hasStarted(a *state.Alloc) bool {
	if a.ClientStatus == state.ClientRunning {
		return true
	}
	for _, t := range a.TaskStates.Map() {
		if t.StartedAt != 0 {
			return true
		}
	}
	return false
}

// bind notes which allocations must stay where their data is.
func (p *presence) bind(snap *state.Snapshot, job *state.Job) {
	p.snap = snap
	for i := range job.TaskGroups {
		p.bindDisk(snap, job, &job.TaskGroups[i])
		if homes := homesOf(snap, job, &job.TaskGroups[i]); homes != nil {
			if p.homes == nil {
				p.homes = map[string]map[int]dataHome{}
			}
			p.homes[job.TaskGroups[i].Name] = homes
		}
	}
}

// perSlot reports whether nodes that will do for one allocation of the group may not do for another.
func (s *search) perSlot() bool {
	group := s.ask.group.Name
	return len(s.presence.homes[group]) > 0 || len(s.presence.disks[group]) > 0 || s.presence.every[group] != nil ||
		slices.ContainsFunc(s.ask.volumes, func(v state.VolumeRequest) bool { return v.PerAlloc })
}

// PlaceVolume chooses the node of a new volume: one of a pool that passes some constraints and takes new work, with the
// fewest volumes and, of those, the most disk. A flapping node comes last.
func PlaceVolume(snap *state.Snapshot, pool string, cs []state.Constraint, now int64) (*state.Node, error) {
	job := &state.Job{Datacenters: []string{"*"}, NodePool: cmp.Or(pool, state.NodePoolAll), Constraints: cs}
	a := newAsk(job, &state.TaskGroup{Name: "volume"})
	f := newFleet(snap)
	held := map[string]int{}
	for v := range snap.Volumes() {
		held[v.NodeID]++
		if v.Copy != nil {
			held[v.Copy.NodeID]++
		}
	}
	var best *state.Node
	bestFlaps := false
	why := errors.New("there is no node")
	for pos := range f.nodes {
		n := &site{vacancy: f.vacancy(pos), pos: pos, now: now}
		if no := a.rejections(n); len(no) > 0 {
			why = fmt.Errorf("no node will do; %s: %s", n.node.Name, sentence(no[0], a, n))
			continue
		}
		if best == nil || cmp.Or(constraint.Sign(bestFlaps, n.held(now)), cmp.Compare(held[n.node.ID], held[best.ID]),
			cmp.Compare(best.Resources.DiskMB, n.node.Resources.DiskMB)) < 0 {
			best, bestFlaps = n.node, n.held(now)
		}
	}
	if best == nil {
		return nil, why
	}
	return best, nil
}
