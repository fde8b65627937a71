package prereq

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

// maxPerAllocVolumes limits the number of volumes that are listed for one per_alloc block.
const maxPerAllocVolumes = 100

// volumeUser is a group that mounts volumes.
type volumeUser struct {
	job   *state.Job
	group *state.TaskGroup
	sched.Shortfall
	planned bool // Nodes are those that the node plan chose
}

// checkVolumes reports the missing volumes. Each command names a node, because all volumes of an allocation must be on
// the same one.
func (c *checker) checkVolumes(users []volumeUser) {
	chosen := map[*state.Node]int{}
	for _, set := range sharingVolumes(users) {
		common := slices.Clone(set[0].Nodes)
		for _, u := range set[1:] {
			common = slices.DeleteFunc(common, func(n *state.Node) bool { return !slices.Contains(u.Nodes, n) })
		}
		var node *state.Node
		if len(common) > 0 && !slices.ContainsFunc(set, volumeUser.needsSeveralNodes) {
			node = slices.MinFunc(common, func(a, b *state.Node) int { return chosen[a] - chosen[b] })
			chosen[node]++
		}
		for _, u := range set {
			for _, name := range u.Volumes {
				c.provideVolume(u, name, node)
			}
			c.checkPerAllocVolumes(u, node)
		}
	}
}

// needsSeveralNodes reports whether the group's allocations cannot all run on the node of one volume.
func (u volumeUser) needsSeveralNodes() bool {
	if state.OnEveryNode(u.job.Type) {
		return len(u.Nodes) > 1
	}
	return u.group.Count > 1 && len(u.Volumes) > 0 && onePerNode(u.job, u.group)
}

// choosesNodes reports whether the user has yet to decide which of several nodes to configure for the group.
func (u volumeUser) choosesNodes() bool {
	return len(u.Nodes) > 1 && (u.NodePool || u.Datacenter || len(u.Constraints)+len(u.HostNetworks) > 0)
}

// sharingVolumes partitions groups into sets that are connected by missing volumes.
func sharingVolumes(users []volumeUser) (sets [][]volumeUser) {
	setOf := map[[2]string]int{} // position in sets, by a volume's namespace and name
	for _, u := range users {
		var set []volumeUser
		for _, name := range u.Volumes {
			if at, known := setOf[[2]string{u.job.Namespace, name}]; known {
				set, sets[at] = append(set, sets[at]...), nil
			}
		}
		set = append(set, u)
		for _, member := range set {
			for _, name := range member.Volumes {
				setOf[[2]string{member.job.Namespace, name}] = len(sets)
			}
		}
		sets = append(sets, set)
	}
	return slices.DeleteFunc(sets, func(set []volumeUser) bool { return set == nil })
}

// checkPerAllocVolumes reports the missing volumes of per_alloc blocks. They are spread over the nodes, unless the
// group also needs another volume, which is planned for the node shared.
func (c *checker) checkPerAllocVolumes(u volumeUser, shared *state.Node) {
	for _, v := range c.snap.VolumeRequests(u.job, u.group) {
		if !v.PerAlloc || v.CapacityMB > 0 || v.Create { // the placement creates those
			continue
		}
		for i := range min(u.group.Count, maxPerAllocVolumes) {
			node := u.Nodes[i%len(u.Nodes)]
			if len(u.Volumes) > 0 && shared != nil {
				node = shared
			}
			if name := v.SourceOf(i); !c.volumeExists(u.job.Namespace, name) {
				c.provideVolume(u, name, node)
			}
		}
	}
}

// provideVolume reports a volume that is to be created on node. If node is nil or the volume exists on an unsuitable
// node, it is needed on several nodes, which only a host_volume block can provide.
func (c *checker) provideVolume(u volumeUser, name string, node *state.Node) {
	namespace := u.job.Namespace
	if u.requestsCSI(name) && !c.volumeExists(namespace, name) && c.provideCSIVolume(u, name) {
		return
	}
	if kind := u.shareType(name); kind != "" && !c.volumeExists(namespace, name) {
		c.provideShare(u, name, kind)
		return
	}
	if node != nil && !c.volumeExists(namespace, name) {
		summary := fmt.Sprintf("Volume %q does not exist%s. The command creates it empty; to import data, stop the "+
			"job first.", name, inNamespace(namespace))
		if n := c.snap.Node(c.snap.VolumeNode(c.snap.VolumeKey(namespace, name, true))); n != nil {
			node, summary = n, fmt.Sprintf("Volume %q%s is a named volume. The command keeps its data.", name,
				inNamespace(namespace))
		} else if u.choosesNodes() {
			summary += " Create it on a node that gets the settings above:"
		}
		c.add(u.job, state.Prerequisite{
			Kind:    state.PrerequisiteVolume,
			Summary: summary,
			Command: command(namespace, append([]string{"volume", "create", name, "--node", node.Name},
				c.ownerFlags(namespace, name)...)...),
		})
		return
	}
	where := onNodes(u.Nodes)
	if u.planned {
		where = nodeList(namesOf(u.Nodes))
	}
	c.add(u.job, state.Prerequisite{
		Kind: state.PrerequisiteVolume,
		Summary: fmt.Sprintf("No suitable node has volume %q. Create its directory on %s, and configure:", name,
			where),
		Config: labeledSetting("host_volume", name, "path", path.Join("/srv", name)),
	})
}

// numericUser matches a task's user that is given as UID or UID:GID.
var numericUser = regexp.MustCompile(`^([1-9]\d{0,8})(?::(\d{1,9}))?$`)

// ownerFlags returns the flags that give a new volume to the first numeric user whose task can write to it.
func (c *checker) ownerFlags(namespace, name string) []string {
	for _, job := range c.jobs {
		for _, g := range job.TaskGroups {
			for _, t := range g.Tasks {
				user := numericUser.FindStringSubmatch(t.User)
				if job.Namespace != namespace || user == nil || !writesVolume(&g, &t, name) {
					continue
				}
				if user[2] == "" {
					return []string{"--uid", user[1]}
				}
				return []string{"--uid", user[1], "--gid", user[2]}
			}
		}
	}
	return nil
}

// writesVolume reports whether a task has a writable mount of the named volume.
func writesVolume(g *state.TaskGroup, t *state.Task, name string) bool {
	return slices.ContainsFunc(t.VolumeMounts, func(m state.VolumeMount) bool {
		v, declared := g.Volumes[m.Volume]
		return declared && !m.ReadOnly && !v.ReadOnly &&
			(v.Source == name || v.PerAlloc && strings.HasPrefix(name, v.Source+"["))
	})
}

// shareType returns nfs or smb if the group's block for a volume has that type, and otherwise "".
func (u volumeUser) shareType(name string) string {
	for _, label := range slices.Sorted(maps.Keys(u.group.Volumes)) {
		v := u.group.Volumes[label]
		requests := v.Source == name || v.PerAlloc && strings.HasPrefix(name, v.Source+"[")
		if requests && (v.Type == state.VolumeTypeNFS || v.Type == state.VolumeTypeSMB) {
			return v.Type
		}
	}
	return ""
}

// provideShare reports a missing network share.
func (c *checker) provideShare(u volumeUser, name, kind string) {
	args := []string{"volume", "create", name, "--type", kind, "--source", "HOST:/PATH"}
	if kind == state.VolumeTypeSMB {
		args = append(args[:len(args)-1], "//HOST/SHARE", "--credentials", "VARIABLE")
	}
	c.add(u.job, state.Prerequisite{
		Kind:    state.PrerequisiteVolume,
		Summary: fmt.Sprintf("Volume %q does not exist%s. Fill in its source:", name, inNamespace(u.job.Namespace)),
		Command: command(u.job.Namespace, args...),
	})
}

// volumeExists reports whether the volume that a name refers to in a namespace is on any node or remote.
func (c *checker) volumeExists(namespace, name string) bool {
	key := c.snap.VolumeKey(namespace, name, false)
	if v := c.snap.Volume(key); v != nil && (v.Pool != nil || v.Remote() || v.Copy != nil) {
		return true
	}
	for n := range c.snap.Nodes() {
		if _, has := n.HostVolumes[key]; has {
			return true
		}
	}
	return false
}
