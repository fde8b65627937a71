package compose

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/internal/wording"
)

// volume is a volume of the cluster.
type volume struct {
	name     string
	kind     string // the type of a network share, or ""
	create   bool
	perAlloc bool
	origin   string   // the project and the path that it stands for, or ""
	former   []string // other volumes that may hold its data
	perNode  string   // the name of the Docker volume that takes its place in a system job
}

// mount is a volume or a path that a service mounts.
type mount struct {
	volume      *volume // nil for a path in the task's directory or on the node
	source      string  // that path, or the path in the volume
	target      string
	readOnly    bool
	fromImage   bool   // an empty directory gets the image's files
	copyFrom    string // the templates that update its files
	propagation string
}

// mountSet holds the mounts of a service.
type mountSet struct {
	paths    []mount
	volumes  []mount
	timezone bool
}

func (c *converter) volumes(s *service) mountSet {
	c.keepInMemory(s.ServiceConfig)

	var ms mountSet
	for _, f := range c.files[s.Name] {
		if f.key != "volumes" {
			ms.paths = append(ms.paths, mount{source: f.dest, target: f.target, readOnly: f.readOnly})
		}
	}

	for _, v := range s.Volumes {
		switch v = c.asBind(v); v.Type {
		case types.VolumeTypeTmpfs:
		case types.VolumeTypeVolume:
			ms.volumes = append(ms.volumes, c.volumeMount(s, v))
		case types.VolumeTypeBind:
			c.bind(s, v, &ms)
		default:
			c.note(s.Name+".volumes", fmt.Sprintf("%s is ignored: volumes of type %s are not supported", v.Target,
				v.Type))
		}
	}
	return ms
}

// volumeMount converts the mount of a named or anonymous volume.
func (c *converter) volumeMount(s *service, v types.ServiceVolumeConfig) mount {
	options := cmp.Or(v.Volume, &types.ServiceVolumeVolume{})
	m := mount{source: options.Subpath, target: v.Target, readOnly: v.ReadOnly, fromImage: !options.NoCopy}
	if v.Source != "" {
		m.volume = c.namedVolume(s.Name+".volumes", v.Source)
		if _, isPool := c.pools[m.volume.name]; isPool && deployOf(s).Mode == "global" {
			c.refuse(s.Name+".volumes", v.Source+" is a pool volume, which is on one node",
				"remove deploy.mode from the service, or x-drover from the volume")
		}
		return m
	}

	name := validVolumeName(c.project.Name + ".anonymous/" + s.Name + path.Join("/", v.Target))
	m.volume = &volume{name: name, create: true, perAlloc: !s.isScheduled(), perNode: hashedName(name)}
	c.note(s.Name+".volumes", v.Target+" is an anonymous volume: unlike after `docker compose down`, its data is used "+
		"again until you delete the volume")
	return m
}

// namedVolume converts an entry of the top-level key volumes.
func (c *converter) namedVolume(at, key string) *volume {
	config := c.project.Volumes[key]
	v := &volume{name: config.Name, kind: c.noteShare(at, config)}
	local := cmp.Or(config.Driver, "local") == "local"

	switch _, isPool := c.pools[v.name]; {
	case isPool:
		v.create = true // so that adding or removing the capacity of a pool volume restarts no writer
	case v.kind != "":
	case bool(config.External):
		v.perNode = v.name
		c.note(at, v.name+" is an external volume: the service waits until it exists",
			wording.Command("volume create", "", v.name))
	case local && len(config.DriverOpts) == 0:
		v.create, v.perNode = true, v.name
	default:
		c.prereqs.Volumes[v.name] = true
		c.note(at, key+" is mounted by Docker: mount it on the nodes and configure it as a host_volume")
	}
	return v
}

// onEveryNode reports whether the project becomes a system job. As in Swarm, each node then has its own data.
func (c *converter) onEveryNode() bool {
	return !slices.ContainsFunc(c.groups, func(g *group) bool { return !g.global() })
}

func (c *converter) isPerNode(v *volume) bool { return v.perNode != "" && c.onEveryNode() }

// volumeBlocks writes the group's volume blocks.
func (c *converter) volumeBlocks(g *group, group *body) {
	seen := map[string]bool{}
	for _, s := range g.services {
		for _, m := range s.mounts.volumes {
			v := m.volume
			if seen[v.name] || c.isPerNode(v) {
				continue
			}
			seen[v.name] = true

			b := group.Block("volume", v.name)
			b.SetNonEmpty("type", v.kind)
			b.Set("source", v.name)
			b.SetNonEmpty("create", v.create)
			b.SetNonEmpty("per_alloc", v.perAlloc)
			b.SetNonEmpty("origin", v.origin)
			b.SetNonEmpty("former_sources", v.former)
			c.poolAttributes(g, v.name, b)

			if s.GetScale() > 1 && v.create && !v.perAlloc {
				holder := "the volume " + v.name
				if strings.HasPrefix(v.name, CopyPrefix(c.project.Name)) { // each edit changes that name
					holder = "the copy for " + m.target
				}
				c.note(s.Name+".volumes", "all replicas run on the node of "+holder+
					"; to spread them, use a network share")
			}
		}
	}
}

// configMounts writes the mounts that belong in the config block of a task.
func (c *converter) configMounts(s *service, config *body) {
	var entries []string
	for _, m := range s.mounts.paths {
		switch {
		case m.propagation != "":
			m.write(config, "bind", m.source).Block("bind_options").Set("propagation", m.propagation)
		case m.readOnly:
			entries = append(entries, m.source+":"+m.target+":ro")
		default:
			entries = append(entries, m.source+":"+m.target)
		}
	}
	config.SetNonEmpty("volumes", entries)
	config.SetNonEmpty("node_timezone", s.mounts.timezone)

	for _, m := range s.mounts.volumes {
		if c.isPerNode(m.volume) {
			c.perNodeMount(s, m, config)
		}
	}
}

// perNodeMount writes a mount of a system job.
func (c *converter) perNodeMount(s *service, m mount, config *body) {
	at := s.Name + ".volumes"
	if m.source != "" {
		c.refuseToApply(at, m.target+" is a part of a volume, which a global service cannot mount",
			"it is a separate volume", "mount a whole volume, or a path on the nodes")

		name := path.Join(m.volume.name, m.source)
		m.volume = &volume{name: name, perNode: hashedName(name)}
	}

	collides := func(o mount) bool { return o.volume.perNode == m.volume.perNode && o.volume.name != m.volume.name }
	hasCollision := func(o *service) bool { return slices.ContainsFunc(o.mounts.volumes, collides) }
	for _, g := range c.groups {
		if slices.ContainsFunc(g.services, hasCollision) {
			c.refuseToApply(at, "two sources become the volume "+m.volume.perNode, "they share their files",
				"rename one of them")
		}
	}

	c.note(at, "each node has its own data in "+m.target+", which starts without the project's files")
	m.write(config, "volume", m.volume.perNode).OptionalBlock("volume_options").SetNonEmpty("no_copy", !m.fromImage)
}

// write adds a mount block to a task's config, and returns it.
func (m mount) write(config *body, kind, source string) *body {
	b := config.Block("mount")
	b.Set("type", kind)
	b.Set("source", source)
	b.Set("target", m.target)
	b.SetNonEmpty("readonly", m.readOnly)
	return b
}

// taskMounts writes the templates and the volume_mount blocks of a task.
func (c *converter) taskMounts(s *service, task *body) {
	for _, f := range c.files[s.Name] {
		mounts := func(m mount) bool { return m.source == f.dest }
		copies := func(m mount) bool { return m.copyFrom == f.dest }
		if slices.ContainsFunc(s.mounts.paths, mounts) || slices.ContainsFunc(s.mounts.volumes, copies) {
			c.templates(s, f, task)
			c.noteNormalized(s, f)
		}
	}

	for _, m := range s.mounts.volumes {
		if c.isPerNode(m.volume) {
			continue
		}
		b := task.Block("volume_mount")
		b.Set("volume", m.volume.name)
		b.Set("destination", m.target)
		b.SetNonEmpty("sub_path", m.source)
		b.SetNonEmpty("read_only", m.readOnly)
		b.SetNonEmpty("copy_from", m.copyFrom)
		b.Set("copy_from_image", m.fromImage)
	}
}
