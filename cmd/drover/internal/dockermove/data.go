package dockermove

import (
	"cmp"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/drover-io/drover/cmd/drover/internal/docker"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/imagevolume"
)

// Data follows the path at which a container mounts it, so a service continues with what it has, even if the files
// have given its volume another name since. Only a volume that no container mounts is found by its name.

// volumeCopy is a volume of the job for which Docker has data.
type volumeCopy struct {
	name    string
	request state.VolumeRequest // zero for the VOLUME of an image
	group   string
	index   int    // of the replica
	parts   []part // sorted by at
	size    int64  // bytes

	existing existing
}

// part is a source with its path in a volume.
type part struct {
	docker.Source
	at      string
	guessed bool // no container mounts it, so it may not exist
	hasData bool // set by Check
}

// leftMount is a mount of a container that the job lacks.
type leftMount struct {
	docker.Source
	service, target string
	declared        bool // by the image
}

// placedMount is a path of Docker's machine that the job mounts too.
type placedMount struct {
	path, group string
	writable    bool
}

// origin returns the path that the volume stands for, as the files write it, or "".
func (v *volumeCopy) origin() string {
	_, name, _ := strings.Cut(v.request.Origin, ":")
	return name
}

// isExternal reports whether the job does not create the volume.
func (v *volumeCopy) isExternal() bool { return v.request.Source != "" && !v.request.Create }

func (s *Survey) fillOf(volume string) *compose.Fill {
	if i := slices.IndexFunc(s.Fills, func(f compose.Fill) bool { return f.Volume == volume }); i >= 0 {
		return &s.Fills[i]
	}
	return nil
}

// findData assigns the containers' mounts to the job's volumes.
func (s *Survey) findData() {
	for _, t := range s.tasks() {
		for index, c := range s.containersOf(t.Name) {
			if index < t.replicas() {
				s.assignMounts(t, index, c)
			}
		}
	}
	for _, t := range s.tasks() {
		for _, label := range slices.Sorted(maps.Keys(t.group.Volumes)) {
			s.assignUnmounted(t, t.group.Volumes[label])
		}
	}

	isCopied := func(m leftMount) bool {
		return slices.ContainsFunc(s.copies, func(v *volumeCopy) bool {
			return slices.ContainsFunc(v.parts, func(p part) bool { return includes(p.Source, m.Source) })
		})
	}
	s.left = slices.DeleteFunc(s.left, isCopied)
}

// includes reports whether inner is the same volume or path as outer, or below it.
func includes(outer, inner docker.Source) bool {
	sameVolume := outer.Volume != "" && outer.Volume == inner.Volume
	return sameVolume || (outer.Path != "" && taskconfig.IsOrBelow(inner.Path, outer.Path))
}

func (s *Survey) volumeSource(name string) docker.Source {
	source := docker.Source{Project: s.Job.ID, Volume: name}
	if v := s.volumes[name]; v.IsPlain() {
		source.Path = v.Mountpoint
	}
	return source
}

func (s *Survey) pathSource(name string) docker.Source {
	if resolved, err := filepath.EvalSymlinks(name); err == nil && s.info.BootID != "" {
		name = resolved
	}
	return docker.Source{Project: s.Job.ID, Path: path.Clean(name)}
}

// sourceOf returns what a container mounts. A volume that is bound to a directory counts as that directory.
func (s *Survey) sourceOf(c docker.Container, m docker.Mount) docker.Source {
	if m.Type == "bind" {
		return s.pathSource(m.Source)
	}

	dir := s.volumes[m.Name].BoundPath()
	if dir == "" {
		return s.volumeSource(m.Name)
	}
	for _, option := range c.HostConfig.Mounts {
		if path.Clean(option.Target) == m.Destination {
			dir = path.Join(dir, option.VolumeOptions.Subpath)
		}
	}
	return s.pathSource(dir)
}

// slot is a place in a volume of the job.
type slot struct {
	volume *volumeCopy
	at     string
}

// assignMounts finds a place in the job for each mount of a container.
func (s *Survey) assignMounts(t task, index int, c docker.Container) {
	options, _ := taskconfig.Decode(t.Config) // the job has been validated
	mounts := slices.SortedFunc(slices.Values(c.Mounts), func(a, b docker.Mount) int {
		return cmp.Compare(a.Destination, b.Destination)
	})

	slots := map[string]slot{} // by target
	for _, m := range mounts {
		if m.Type != "bind" && m.Type != "volume" {
			continue
		}

		source := s.sourceOf(c, m)
		left := leftMount{Source: source, service: t.Name, target: m.Destination}
		inJob := slices.IndexFunc(t.VolumeMounts, func(v state.VolumeMount) bool {
			return path.Clean(v.Destination) == m.Destination
		})
		onNode := slices.IndexFunc(options.AllMounts(), func(o taskconfig.MountOption) bool {
			return path.Clean(o.Target) == m.Destination
		})

		switch {
		case inJob >= 0:
			slots[m.Destination] = s.assignToVolume(t, index, t.VolumeMounts[inJob], source)
		case onNode >= 0:
			s.assignToPath(t, options.AllMounts()[onNode], m, left)
		case m.Type == "volume" && s.declares(c, m.Destination):
			s.assignDeclared(t, index, slots, left)
		case m.Type == "volume", m.RW && isData(source.Path):
			s.left = append(s.left, left)
		}
	}
}

// isData reports whether a path is an application's, as opposed to a socket or a part of the operating system.
func isData(name string) bool {
	const system = "/bin /dev /etc /lib /lib64 /proc /run /sbin /sys /tmp/.X11-unix /usr/bin /usr/lib /usr/share " +
		"/var/lib/docker/containers /var/run"
	isBelow := func(dir string) bool { return taskconfig.IsOrBelow(name, dir) }
	return name != "/" && path.Ext(name) != ".sock" && !slices.ContainsFunc(strings.Fields(system), isBelow)
}

// assignToVolume handles a source at whose target the job mounts a volume. The slot is zero unless that gets a copy.
func (s *Survey) assignToVolume(t task, index int, m state.VolumeMount, source docker.Source) slot {
	r := t.group.Volumes[m.Volume]
	name := r.SourceOf(index)
	if strings.HasPrefix(name, compose.CopyPrefix(s.Job.ID)) { // its files follow the checkout
		return slot{}
	}

	// A driver's volume, such as an NFS share, needs its counterpart in the cluster. The checklist says so.
	isDriven := source.Volume != "" && source.Path == ""
	isBound := source.Volume == "" && s.volumes[name].BoundPath() != ""
	if !r.Create && (isDriven || isBound) {
		s.note("Volume %q is not copied: its driver keeps the data outside Docker", name)
		return slot{}
	}

	v := s.copyOf(name, r, t, index)
	at := cmp.Or(m.SubPath, ".")
	root := s.rootOf(v)
	below := strings.TrimPrefix(strings.TrimPrefix(path.Clean("/"+at), path.Clean("/"+root)), "/")
	switch dir, isInRoot := strings.CutSuffix(source.Path, "/"+below); {
	case source.Volume != "" && v.origin() == "": // a subpath selects the same part of the copy
		s.addPart(v, part{Source: source, at: "."})
	case source.Volume == "" && below != "" && isInRoot:
		s.addPart(v, part{Source: s.pathSource(dir), at: root})
	default:
		s.addPart(v, part{Source: source, at: at})
	}
	return slot{v, at}
}

// rootOf returns where a volume has the path that it stands for. That of a file has it under its name.
func (s *Survey) rootOf(v *volumeCopy) string {
	if fill := s.fillOf(v.name); fill != nil {
		return fill.Path
	}

	name := path.Base(v.origin())
	for _, t := range s.tasks() {
		for _, m := range t.VolumeMounts {
			if t.group.Volumes[m.Volume].Source == v.request.Source && !taskconfig.IsOrBelow(m.SubPath, name) {
				return "."
			}
		}
	}
	return name
}

// assignToPath handles a source at whose target the job mounts something other than a volume.
func (s *Survey) assignToPath(t task, o taskconfig.MountOption, m docker.Mount, left leftMount) {
	isTemplate := o.Type == "bind" && !path.IsAbs(o.Source)
	switch {
	case o.Type == "volume":
		s.refuse("Remove deploy.mode from the service", "service %q is global, so each node would have another %s",
			t.Name, m.Destination)
	case isTemplate, left.Volume == "" && !isData(left.Path):
	case o.Type == "bind" && s.pathSource(o.Source) == left.Source:
		s.inPlace = append(s.inPlace, placedMount{path: o.Source, group: t.group.Name, writable: !o.ReadOnly})
	case m.RW || m.Type == "volume":
		s.left = append(s.left, left)
	}
}

// assignDeclared handles the anonymous volume for a VOLUME of the image. Below another mount, it is a directory of that
// mount's volume in the cluster.
func (s *Survey) assignDeclared(t task, index int, slots map[string]slot, m leftMount) {
	for dir := path.Dir(m.target); dir != "/"; dir = path.Dir(dir) {
		if outer := slots[dir]; outer.volume != nil {
			s.addPart(outer.volume, part{Source: m.Source, at: path.Join(outer.at, strings.TrimPrefix(m.target, dir))})
			return
		}
	}

	switch name, holds := imagevolume.FirstVolume(s.Job, t.group, t.Task, m.target); {
	case name != "":
		v := s.copyOf(name, state.VolumeRequest{}, t, index)
		s.addPart(v, part{Source: m.Source, at: "."})
		slots[m.target] = slot{v, "."}
	case holds:
		m.declared = true
		s.left = append(s.left, m)
	default:
		s.note("%s of service %q is not copied: it is for temporary files, caches or logs", m.target, t.Name)
	}
}

// assignUnmounted finds the data of a volume that no container mounts, as after `docker compose down`.
func (s *Survey) assignUnmounted(t task, r state.VolumeRequest) {
	isAssigned := slices.ContainsFunc(s.copies, func(v *volumeCopy) bool { return v.name == r.Source })
	if isAssigned || r.PerAlloc || strings.HasPrefix(r.Source, compose.CopyPrefix(s.Job.ID)) {
		return
	}

	_, origin, _ := strings.Cut(r.Origin, ":")
	if origin == "" && s.volumes[r.Source].IsPlain() {
		s.addPart(s.copyOf(r.Source, r, t, 0), part{Source: s.volumeSource(r.Source), at: "."})
	} else if origin != "" {
		v := s.copyOf(r.Source, r, t, 0)
		s.addPart(v, part{Source: s.pathSource(s.onDocker(origin)), at: s.rootOf(v), guessed: true})
	}
}

// onDocker returns the path that Compose would send to the engine for a path in the files.
func (s *Survey) onDocker(name string) string {
	if rest, inHome := strings.CutPrefix(name, "~"); inHome {
		home, _ := os.UserHomeDir() // without one, the path is not found
		return path.Join(filepath.ToSlash(home), rest)
	}
	if path.IsAbs(name) {
		return name
	}
	return path.Join(s.dockerDir(), name)
}

// dockerDir returns the directory from which Docker runs the project.
func (s *Survey) dockerDir() string {
	for _, c := range s.containers {
		if dir := c.Config.Labels[dirLabel]; dir != "" {
			return dir
		}
	}
	return filepath.ToSlash(s.Dir)
}

func (s *Survey) copyOf(name string, r state.VolumeRequest, t task, index int) *volumeCopy {
	if i := slices.IndexFunc(s.copies, func(v *volumeCopy) bool { return v.name == name }); i >= 0 {
		return s.copies[i]
	}

	v := &volumeCopy{name: name, request: r, group: t.group.Name, index: index}
	s.copies = append(s.copies, v)
	return v
}

func (s *Survey) addPart(v *volumeCopy, p part) {
	i, taken := slices.BinarySearchFunc(v.parts, p, func(a, b part) int { return cmp.Compare(a.depth(), b.depth()) })
	if !taken {
		v.parts = slices.Insert(v.parts, i, p)
	} else if other := v.parts[i]; other.Source != p.Source {
		s.refuse("Bring Docker up to date with `docker compose up -d`, or undo the edit of the files",
			"Docker has both %s and %s where the files have only volume %q", other, p, v.name)
	}
}

// depth returns a key that sorts a part before those that are below it.
func (p part) depth() string { return path.Join("/", p.at) }

// writer returns a running container that can write to a source, or nil. A container of another project counts only
// if it mounts the source itself or a part of it, because tools for backups and management mount whole disks.
func (s *Survey) writer(all []docker.Container, source docker.Source) *docker.Container {
	for i, c := range all {
		writes := func(m docker.Mount) bool {
			if !m.RW || (m.Type != "bind" && m.Type != "volume") {
				return false
			}
			mounted := s.sourceOf(c, m)
			return includes(source, mounted) || (s.isOwn(c) && includes(mounted, source))
		}
		if c.State.Running && slices.ContainsFunc(c.Mounts, writes) {
			return &all[i]
		}
	}
	return nil
}
