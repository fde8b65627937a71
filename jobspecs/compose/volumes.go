package compose

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/internal/suggest"
)

// mountSet holds the volumes of a service, by the form that they take in the job file.
type mountSet struct {
	entries []string // entries of config.volumes: task files, named volumes and host paths
	named   []mount  // named volumes whose names would be mistaken for file names
	shared  []mount  // group volumes that other groups also use
}

type mount struct {
	source, target string
	readOnly       bool
}

// addNamed adds a named volume, which the node creates when the container starts.
func (ms *mountSet) addNamed(m mount) {
	if strings.Contains(m.source, ".") {
		ms.named = append(ms.named, m)
	} else {
		ms.entries = append(ms.entries, m.entry())
	}
}

// entry formats the mount as source:target[:ro].
func (m mount) entry() string {
	if m.readOnly {
		return m.source + ":" + m.target + ":ro"
	}
	return m.source + ":" + m.target
}

func (c *converter) volumes(s *service) mountSet {
	var ms mountSet
	for _, f := range c.files[s.Name] {
		ms.entries = append(ms.entries, mount{source: f.dest, target: f.target, readOnly: f.readOnly}.entry())
	}
	for _, v := range s.Volumes {
		m := mount{source: v.Source, target: v.Target, readOnly: v.ReadOnly}
		switch {
		case c.isEmbedded(s, v), v.Type == types.VolumeTypeTmpfs:
		case v.Type == types.VolumeTypeVolume && v.Source == "":
			c.note(s.Name+".volumes", v.Target+
				" is an anonymous volume, which is deleted with the container; give it a name to keep its data")
		case v.Type == types.VolumeTypeVolume:
			m.source = c.project.Volumes[v.Source].Name
			if c.isShared(v.Source) {
				m.source = v.Source
				ms.shared = append(ms.shared, m)
			} else {
				ms.addNamed(m)
			}
		case v.Type == types.VolumeTypeBind:
			c.bind(s, m, &ms)
		default:
			c.note(s.Name+".volumes", fmt.Sprintf("%s is ignored: volumes of type %s are not supported", v.Target,
				v.Type))
		}
	}
	return ms
}

func (c *converter) isEmbedded(s *service, v types.ServiceVolumeConfig) bool {
	for _, f := range c.files[s.Name] {
		if f.key == "volumes" && f.target == v.Target {
			return true
		}
	}
	return false
}

// isShared reports whether a volume needs a volume block, because several groups use it or it is backed by a mount.
func (c *converter) isShared(volume string) bool {
	users := 0
	for _, g := range c.groups {
		if g.usesVolume(volume) {
			users++
		}
	}
	return users > 1 || isExternalMount(c.project.Volumes[volume])
}

// isExternalMount reports whether Docker backs a volume with a mount or a driver instead of a local directory.
func isExternalMount(v types.VolumeConfig) bool {
	return len(v.DriverOpts) > 0 || v.Driver != "" && v.Driver != "local"
}

func (g *group) usesVolume(volume string) bool {
	for _, s := range g.services {
		for _, v := range s.Volumes {
			if v.Type == types.VolumeTypeVolume && v.Source == volume {
				return true
			}
		}
	}
	return false
}

// bind converts a bind mount. A directory in the project holds the service's data and becomes a named volume. Other
// paths refer to the node.
func (c *converter) bind(s *service, m mount, ms *mountSet) {
	at := s.Name + ".volumes"
	if strings.HasSuffix(m.source, "/docker.sock") {
		c.note(at, "nodes do not run Docker: a service that uses "+m.source+
			" needs an alternative, such as Drover's API")
		return
	}
	rel, err := filepath.Rel(c.project.WorkingDir, m.source)
	info, statErr := os.Stat(m.source)
	if err == nil && rel != "." && !strings.HasPrefix(rel, "..") && (statErr != nil || info.IsDir()) {
		name := c.project.Name + "_" + dnsName(rel)
		if entries, err := os.ReadDir(m.source); err == nil && len(entries) > 0 {
			c.note(at, fmt.Sprintf("%s became the volume %s, which starts empty: copy the files once the task is "+
				"running", rel, name),
				fmt.Sprintf("tar c -C %s . | drover alloc exec --task %s %s -- tar x -C %s",
					suggest.Quote(relative(".", m.source)), s.Name, c.project.Name, suggest.Quote(m.target)))
		}
		m.source = name
		ms.addNamed(m)
		return
	}
	ms.entries = append(ms.entries, m.entry())
	c.prereqs.HostPaths = true
	if !strings.HasPrefix(m.source, "/etc/") && !strings.HasPrefix(m.source, "/dev/") {
		c.note(at, m.source+" is a path on the node: it must exist on every node that may run the task")
	}
}

// sharedVolumes writes the group's volume blocks.
func (c *converter) sharedVolumes(g *group, b *body) {
	seen := map[string]bool{}
	for _, s := range g.services {
		for _, m := range s.mounts.shared {
			if seen[m.source] {
				continue
			}
			seen[m.source] = true
			volume := c.project.Volumes[m.source]
			v := b.Block("volume", m.source)
			shareType := c.noteShare(s.Name+".volumes", volume)
			v.Set("type", cmp.Or(shareType, "host"))
			v.Set("source", volume.Name)
			if shareType != "" {
				continue
			}
			if isExternalMount(volume) {
				c.prereqs.Volumes[volume.Name] = true
				c.note(s.Name+".volumes",
					m.source+" is mounted by Docker: mount it on the nodes and configure it as a host_volume")
				continue
			}
			c.note(s.Name+".volumes", "several groups use "+m.source+
				", which places them on the same node: create the volume first; it starts empty",
				suggest.Command("volume create", "", volume.Name))
		}
	}
}

// configMounts writes the mounts that belong in the config block of a task.
func (c *converter) configMounts(s *service, config *body) {
	config.SetNonEmpty("volumes", s.mounts.entries)
	for _, m := range s.mounts.named {
		b := config.Block("mount")
		b.Set("type", "volume")
		b.Set("source", m.source)
		b.Set("target", m.target)
		b.SetNonEmpty("readonly", m.readOnly)
	}
}

// taskMounts writes the templates and the volume_mount blocks of a task.
func (c *converter) taskMounts(s *service, task *body) {
	for _, f := range c.files[s.Name] {
		f.template(task)
	}
	for _, m := range s.mounts.shared {
		v := task.Block("volume_mount")
		v.Set("volume", m.source)
		v.Set("destination", m.target)
		v.SetNonEmpty("read_only", m.readOnly)
	}
}
