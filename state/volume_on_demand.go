package state

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state/feature"
)

// NewVolume is like NewPoolVolume, but also returns the directory volume that a request with Create yields. That
// volume adopts the data of a named volume. AsGrowing turns it into a pool volume on the nodes that allow that.
func (s *Snapshot) NewVolume(namespace string, r *VolumeRequest, index int) *Volume {
	if v := s.NewPoolVolume(namespace, r, index); v != nil || !r.Create {
		return v
	}

	name := r.SourceOf(index)
	key := s.VolumeKey(namespace, name, false)
	o := s.VolumeOwner(key)
	foreign := o.Namespace != "" && o.Namespace != namespace
	if foreign || s.Volume(key) != nil || s.OffersHostVolume(key) {
		return nil
	}
	return &Volume{Name: name, Namespace: namespace, Scoped: key != BareVolumeKey(name),
		NoBackup: r.NoBackup() || o.NoBackup, Origin: r.origin()}
}

// VolumeNode returns the ID of the only node that has or is creating the volume with a key, or "".
func (s *Snapshot) VolumeNode(key string) string {
	if v := s.Volume(key); v != nil && !v.Deleted {
		return v.location()
	}
	if nodes := s.VolumeOwner(key).Nodes; len(nodes) == 1 {
		return nodes[0]
	}
	return ""
}

// creating reports whether a node has yet to create the volume's first directory.
func (v *Volume) creating() bool { return v.NodeID == "" && v.Copy != nil }

// mountableOn reports whether a node has the volume, or is creating it for a request whose tasks wait for that.
func (v *Volume) mountableOn(nodeID string, r *VolumeRequest) bool {
	if r.Create && v.creating() {
		return v.Copy.NodeID == nodeID
	}
	return v.NodeID == nodeID
}

// awaitsFill reports whether the volume with a key is Unfilled.
func (s *Snapshot) awaitsFill(key string) bool {
	v := s.Volume(key)
	return v != nil && v.Unfilled && !v.Deleted
}

// markFilled lets jobs use a volume that was Unfilled.
func (t *tx) markFilled(key string) {
	if t.next.awaitsFill(key) {
		v := *t.next.Volume(key)
		v.Unfilled = false
		t.putVolume(&v)
	}
}

// firstDirectory returns the directory that a new allocation's node is to create for a volume.
func firstDirectory(v *Volume, a *Alloc) *VolumeCopy {
	id := sha256.Sum256([]byte(a.ID + v.Key()))
	name := strings.TrimLeft(strings.ReplaceAll(v.Name, "/", "-"), ".")
	return &VolumeCopy{NodeID: a.NodeID, Dir: fmt.Sprintf("%.25s-%x", name, id[:8])}
}

// awaitedByAllocs reports whether allocations are waiting for the creation of a volume, which must not be given up.
func (s *Snapshot) awaitedByAllocs(v *Volume) bool {
	return s.meta.Level >= feature.Docker && v.creating() && len(s.VolumeUsersOn(v.Key(), v.Copy.NodeID)) > 0
}

// newDirs returns VolumeScope.NewDirs for a group.
func (s *Snapshot) newDirs(j *Job, g *TaskGroup) (dirs map[string]string) {
	for _, r := range g.Volumes {
		if !r.Create {
			continue
		}
		for v := range s.Volumes() {
			requested := volumeLabel(v.Name) == volumeLabel(r.Source)
			if !requested || !v.creating() || s.VolumeKey(j.Namespace, v.Name, false) != v.Key() {
				continue
			}
			if dirs == nil {
				dirs = map[string]string{}
			}
			dirs[v.Key()] = v.Copy.Dir
		}
	}
	return dirs
}

// creationTrouble returns why a new volume on a node would hide data that has its name, or nil.
func (s *Snapshot) creationTrouble(n *Node, key string, r *VolumeRequest) *VolumeTrouble {
	if taken := s.nameTrouble(key, r); taken != nil || !r.Create || s.Volume(key) != nil {
		return taken
	}

	o := s.VolumeOwner(key)
	switch copies := s.UnlistedCopies(key); {
	case len(copies) > 0:
		return &VolumeTrouble{fmt.Sprintf("node %s has earlier data of volume %q", s.nodeName(copies[0].NodeID),
			o.Name), "adopt or delete it as `drover health` says"}
	case len(o.Nodes) == 1 && o.Nodes[0] != n.ID:
		return &VolumeTrouble{fmt.Sprintf("volume %q is on node %s", o.Name, s.nodeName(o.Nodes[0])),
			"bring that node back, or free up capacity on it"}
	}
	return s.splitTrouble(o)
}

// splitTrouble explains that a named volume cannot become one directory, or returns nil.
func (s *Snapshot) splitTrouble(o *VolumeOwner) *VolumeTrouble {
	if len(o.Nodes) < 2 {
		return nil
	}

	var names []string
	for _, id := range o.Nodes {
		names = append(names, s.nodeName(id))
	}
	nodes := truncate(strings.Join(sortedSet(names), ", "), maxTextBytes)
	return &VolumeTrouble{
		fmt.Sprintf("volume %q has separate data on the nodes %s", o.Name, nodes),
		fmt.Sprintf("stop its jobs, save each copy with `%s FILE --node NODE`, and choose one with `%s --node NODE`",
			wording.Command("volume export", o.Namespace, o.Name),
			wording.Command("volume create", o.Namespace, o.Name)),
	}
}

// checkVolumesKept returns an error if a job would start without data that the cluster has for it. old may be nil.
func (s *Snapshot) checkVolumesKept(old, j *Job) error {
	if j.Stop {
		return nil
	}

	var dropped map[string]bool
	var taken, lacking *VolumeTrouble
	for i := range j.TaskGroups {
		for _, label := range sortedKeys(j.TaskGroups[i].Volumes) {
			r := j.TaskGroups[i].Volumes[label]
			if !r.Create {
				continue
			}
			if dropped == nil {
				dropped = droppedVolumes(old, j)
			}
			taken = cmp.Or(taken, s.nameTrouble(s.VolumeKey(j.Namespace, r.SourceOf(0), false), &r))
			lacking = cmp.Or(lacking, s.formerDataTrouble(j.Namespace, &r, dropped))
		}
	}

	if trouble := cmp.Or(taken, lacking); trouble != nil {
		return fmt.Errorf("register job %q: %s; %s: %w", j.ID, trouble.Text, trouble.Remedy, ErrConflict)
	}
	return nil
}

// droppedVolumes maps the volumes of a job's next version to false, and the others that it is running with to true.
func droppedVolumes(old, next *Job) map[string]bool {
	dropped := map[string]bool{}
	if old != nil && !old.Stop {
		for _, use := range old.VolumeUses() {
			dropped[use.Name] = true
		}
	}
	for _, use := range next.VolumeUses() {
		dropped[use.Name] = false
	}
	return dropped
}

// formerDataTrouble returns why a user has to decide what the volume of a request starts with, or nil.
func (s *Snapshot) formerDataTrouble(namespace string, r *VolumeRequest, dropped map[string]bool) *VolumeTrouble {
	name := r.SourceOf(0)
	key := s.VolumeKey(namespace, name, false)
	isNew := s.Volume(key) == nil
	if trouble := s.splitTrouble(s.VolumeOwner(key)); isNew && trouble != nil {
		return trouble
	}

	for _, former := range s.relatedVolumes(namespace, r) {
		formerKey := s.VolumeKey(namespace, former, true)
		leftBehind, mounted := dropped[former]
		separate := mounted && !leftBehind && s.Volume(formerKey) != nil // the job uses it for other data
		mayBeNewer := isNew || leftBehind
		if separate || !mayBeNewer || !s.VolumeExists(formerKey) {
			continue
		}

		remedy := "stop the job, save the files with `" + wording.Command("volume export", namespace, former) + " FILE`"
		if isNew {
			node := "NODE"
			if id := s.VolumeNode(formerKey); id != "" {
				node = wording.ShellQuote(s.nodeName(id))
			}
			remedy += ", run `" + wording.Command("volume create", namespace, name) + " --node " + node + "`"
		}
		return &VolumeTrouble{fmt.Sprintf("volume %q would lack the data that is in volume %q", name, former),
			remedy + ", and import those that belong there with `" +
				wording.Command("volume import", namespace, name) + " FILE`"}
	}
	return nil
}

func (v *VolumeRequest) formerSources() []string {
	if v.FormerSources == nil {
		return nil
	}
	return *v.FormerSources
}

// volumeFeature is the part of DockerFeature that creates and fills volumes.
func (g *TaskGroup) volumeFeature() string {
	for _, r := range g.Volumes {
		if r.Create || r.FormerSources != nil || r.Origin != "" {
			return "volume.create"
		}
	}
	for i := range g.Tasks {
		if slices.ContainsFunc(g.Tasks[i].VolumeMounts, func(m VolumeMount) bool { return m.CopyFrom != "" }) {
			return "volume_mount.copy_from"
		}
	}
	return ""
}

// creation checks the attributes create, origin and former_sources of a volume block.
func (v validation) creation(field string, r *VolumeRequest) {
	local := r.Type == VolumeTypeHost && r.At == "" && !strings.HasPrefix(r.AccessMode, "multi-node-")
	switch {
	case r.Create && !local:
		v.errorf(field+".create", `creates a volume on one node, so it requires type = "host", a single-node `+
			"access mode and no `at`")
	case !r.Create && r.FormerSources != nil:
		v.errorf(field+".former_sources", "requires create = true")
	case r.Origin != "" && (!r.Create || r.PerAlloc):
		v.errorf(field+".origin", "requires create = true and no per_alloc")
	case len(r.Origin) > maxPathBytes:
		v.errorf(field+".origin", "must have at most %d bytes", maxPathBytes)
	}

	former := r.formerSources()
	v.atMost(field+".former_sources", len(former), maxVolumes)
	for _, name := range former[:min(len(former), maxVolumes)] {
		v.wideName(field+".former_sources", name, forbiddenInVolume)
	}
}

// copyFrom checks the attribute copy_from of a mount of the volume r.
func (v validation) copyFrom(field string, m *VolumeMount, r VolumeRequest) {
	if m.CopyFrom == "" {
		return
	}

	switch dir, _, err := TaskDir(m.CopyFrom); {
	case err != nil, dir != "local", len(m.CopyFrom) > maxPathBytes:
		v.errorf(field, "must be a path in local/ that templates write, got %q", truncate(m.CopyFrom, maxNameBytes))
	case r.ReadOnly, r.At != "":
		v.errorf(field, "writes to the volume, whose block makes it read-only")
	}
}

func (v validation) unfilled(volume *Volume) {
	if volume.Unfilled && volume.Remote() {
		v.errorf("unfilled", "is not valid for shares and CSI volumes, which cannot be imported")
	}
}
