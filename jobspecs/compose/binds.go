package compose

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/internal/wording"
)

// boundPath is the source of a bind mount.
type boundPath struct {
	path     string // with forward slashes; relative if it is in the project, and otherwise absolute
	writable bool
	embedded string // where the task's templates render it, or ""
}

func (p boundPath) inProject() bool { return !path.IsAbs(p.path) }

// contains reports whether other is the same path or below it.
func (p boundPath) contains(other boundPath) bool {
	return p.path == "." && other.inProject() || isOrBelow(other.path, p.path)
}

func isOrBelow(name, dir string) bool { return strings.HasPrefix(name+"/", dir+"/") }

func (c *converter) boundPath(service string, v types.ServiceVolumeConfig) boundPath {
	p := boundPath{path: c.projectPath(v.Source), writable: !v.ReadOnly}
	for _, f := range c.files[service] {
		if f.key == "volumes" && f.target == v.Target {
			p.embedded = f.dest
		}
	}
	return p
}

// projectPath returns a boundPath.path. A link within the project is the same data as its target.
func (c *converter) projectPath(source string) string {
	rel, err := filepath.Rel(c.project.WorkingDir, source)
	if err != nil || !filepath.IsLocal(rel) {
		return path.Join("/", filepath.ToSlash(source))
	}

	dir, dirErr := filepath.EvalSymlinks(c.project.WorkingDir)
	if target, err := filepath.EvalSymlinks(source); err == nil && dirErr == nil {
		if resolved, err := filepath.Rel(dir, target); err == nil && filepath.IsLocal(resolved) {
			rel = resolved
		}
	}
	return filepath.ToSlash(rel)
}

// localPath returns where a path of the project is on this machine.
func (c *converter) localPath(p boundPath) string {
	return filepath.Join(c.project.WorkingDir, filepath.FromSlash(p.path))
}

// asBind turns the mount of a named volume that Docker binds to a directory into a bind mount, if that becomes a
// volume.
func (c *converter) asBind(v types.ServiceVolumeConfig) types.ServiceVolumeConfig {
	config := c.project.Volumes[v.Source]
	binds := v.Type == types.VolumeTypeVolume && cmp.Or(config.Driver, "local") == "local" &&
		slices.Contains(strings.Split(config.DriverOpts["o"], ","), "bind")
	if !binds || c.in.HostPaths != "volumes" || config.DriverOpts["device"] == "" {
		return v
	}

	v.Type, v.Source = types.VolumeTypeBind, config.DriverOpts["device"]
	if !filepath.IsAbs(v.Source) && !path.IsAbs(v.Source) {
		v.Source = filepath.Join(c.project.WorkingDir, v.Source)
	}
	v.Volume = cmp.Or(v.Volume, &types.ServiceVolumeVolume{})
	v.Source = filepath.Join(v.Source, v.Volume.Subpath)
	return v
}

// findStoredPaths lists the bind mounts whose data is in volumes. Templates suffice for files that no service can
// change. Services of other profiles count too, so that enabling one moves no data.
func (c *converter) findStoredPaths() {
	var all []boundPath
	services := c.project.AllServices()
	for _, name := range sorted(services) {
		for _, v := range services[name].Volumes {
			if v = c.asBind(v); v.Type != types.VolumeTypeBind {
				continue
			}

			p := c.boundPath(name, v)
			if c.inPlace(p) != "" {
				continue
			}

			_, disabled := c.project.DisabledServices[name]
			if disabled && c.read(v.Source, &embeddedFile{target: v.Target, readOnly: v.ReadOnly}) {
				p.embedded = v.Target
			}
			sibling := c.in.standalone() && strings.HasPrefix(p.path, noDir+"/") // no node has that path
			if p.inProject() || sibling || c.becomesVolume(p.path) {
				all = append(all, p)
			}
		}
	}

	for _, p := range all {
		changes := func(o boundPath) bool { return o.writable && (o.contains(p) || p.contains(o)) }
		if p.embedded == "" || !c.onEveryNode() && slices.ContainsFunc(all, changes) {
			c.stored = append(c.stored, p)
		}
	}
}

// rootOf returns the outermost stored path that contains p, whose volume therefore holds p.
func (c *converter) rootOf(p boundPath) (root boundPath, found bool) {
	if p.embedded != "" && !slices.Contains(c.stored, p) {
		return p, false
	}

	root = p
	for _, other := range c.stored {
		if other.contains(root) {
			root, found = other, true
		}
	}
	return root, found
}

// bind converts a bind mount.
func (c *converter) bind(s *service, v types.ServiceVolumeConfig, ms *mountSet) {
	at, p := s.Name+".volumes", c.boundPath(s.Name, v)
	m := mount{target: v.Target, readOnly: v.ReadOnly}
	propagation := cmp.Or(v.Bind, &types.ServiceVolumeBind{}).Propagation

	switch root, stored := c.rootOf(p); {
	case path.Base(p.path) == "docker.sock":
		c.usesDocker = append(c.usesDocker, s.Name)
		c.note(at, "nodes do not run Docker: a service that uses "+v.Source+
			" needs an alternative, such as Drover's API")
	case isTimezoneFile(p.path) && isTimezoneFile(v.Target):
		ms.timezone = true
	case c.inPlace(p) != "":
		m.source, m.propagation = c.inPlace(p), propagation
		ms.paths = append(ms.paths, m)
		c.prereqs.HostPaths = true
	case stored:
		m.volume, m.source, m.copyFrom = c.pathVolume(root), c.subPath(root, p), c.copySource(p, v.Target)
		m.fromImage = v.Volume != nil && !v.Volume.NoCopy
		copyState := c.follow(s, root, &m)
		ms.volumes = append(ms.volumes, m)
		c.report(s, p, m, copyState)
		if copyState != CopyKept {
			c.fill(s, root, p, m)
		}
	case p.embedded != "":
		m.source = p.embedded
		ms.paths = append(ms.paths, m)
		c.report(s, p, m, 0)
		if p.writable {
			c.note(at, "what a global service writes to "+p.path+" is lost when its allocation is replaced")
		}
	case c.in.SetCommand != "" && c.isRelativeToCheckout(p.path):
		c.refuse(at, c.portablePath(p.path)+" is outside the project's directory, and no node has it",
			"move it into the directory, or write the absolute path that it has on the nodes")
	default:
		m.source, m.propagation = v.Source, propagation
		ms.paths = append(ms.paths, m)
		c.noteNodePath(at, p.path)
	}

	if propagation != m.propagation && !strings.HasSuffix(propagation, "private") {
		c.note(at, "the propagation of "+v.Target+" is ignored: it applies only to paths on the node")
	}
}

func (c *converter) isFile(p boundPath) bool {
	info, err := os.Stat(c.localPath(p))
	return p.inProject() && err == nil && !info.IsDir()
}

// subPath returns where p is in the volume of root. The volume of a single file has it under its name.
func (c *converter) subPath(root, p boundPath) string {
	switch {
	case hasFileName(root.path), c.isFile(root): // the name decides first, because a checkout may lack the path
		return path.Base(root.path) + strings.TrimPrefix(p.path, root.path)
	case p.path == root.path:
		return ""
	}
	return strings.TrimPrefix(p.path, root.path+"/")
}

// copySource returns the templates through which edits in the project reach a stored path, or "" if it holds data.
func (c *converter) copySource(p boundPath, target string) string {
	if c.isFile(p) || isConfigPath(target) {
		return p.embedded
	}
	return ""
}

// fill records what the volume of a mount starts with, and tells the user.
func (c *converter) fill(s *service, root, p boundPath, m mount) {
	at, name, source := s.Name+".volumes", m.volume.name, c.localPath(root)
	load := func(dir, entry string) []string {
		return []string{wording.Command("volume create", "", name) + " --node NODE", fmt.Sprintf("tar -C %s -c %s | %s",
			wording.ShellQuote(dir), wording.ShellQuote(entry), wording.Command("volume import", "", name))}
	}

	switch _, err := os.Stat(source); {
	case c.onEveryNode():
		return
	case !root.inProject():
		c.note(at, root.path+" becomes the volume "+name+", which starts empty unless you import its files first, "+
			"and which other projects do not see")
		return
	case m.copyFrom != "" && p.writable:
		c.note(at, p.path+" is writable, so it is kept in a volume, which ties the service to one node; if the "+
			"service only reads it, add :ro")
	case err != nil && !os.IsPermission(err):
		return
	}

	fill := c.addFill(s, root, m)
	if fill.Path != "." && !c.isFile(root) {
		c.note(at, root.path+" is named like a file, so its files are in the directory "+fill.Path+" of "+name)
	}
	isPartial := func(f embeddedFile) bool { return f.dest == m.copyFrom && f.partial }
	if m.copyFrom != "" && p.path == root.path && !slices.ContainsFunc(c.files[s.Name], isPartial) {
		fill.InJob = true
		return
	}

	startsEmpty := root.path + " becomes the volume " + name + ", which starts empty: run the project with " +
		"`drover apply`, or import the files before you run the job"
	switch entries, err := os.ReadDir(source); {
	case err == nil && len(entries) == 0:
		fill.InJob = true
	case strings.HasPrefix(name, CopyPrefix(c.project.Name)):
	case c.in.Apply:
		c.note(at, root.path+" is copied only into a new volume "+name+": later edits here do not reach it")
	case fill.Path != ".":
		c.note(at, startsEmpty, load(relative(".", filepath.Dir(source)), "./"+filepath.Base(source))...)
	default:
		c.note(at, startsEmpty, load(relative(".", source), ".")...)
	}
}

// addFill returns the Fill of a mount's volume, with the files that the mount copies.
func (c *converter) addFill(s *service, root boundPath, m mount) *Fill {
	i := slices.IndexFunc(c.fills, func(f Fill) bool { return f.Volume == m.volume.name })
	if i < 0 {
		i = len(c.fills)
		c.fills = append(c.fills, Fill{Volume: m.volume.name, Source: c.localPath(root),
			Path: path.Clean(c.subPath(root, root)), Copied: map[string]string{}})
	}

	for _, f := range c.files[s.Name] {
		for k, source := range f.sources {
			if f.dest == m.copyFrom {
				below := relative(filepath.Join(c.in.JobDir, f.path), source)
				c.fills[i].Copied[path.Join(m.source, below)] = f.texts[k]
			}
		}
	}
	return &c.fills[i]
}
