package kubernetes

import (
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/state"
)

// mount is a volumeMount with its paths resolved.
type mount struct {
	volumeMount
	volume  *podVolume
	target  string
	subPath text // "" for the whole volume
}

// writeMounts writes the container's mounts to its config block and its task block.
func (t *task) writeMounts(config, parent *hclgen.Body) {
	var entries []string
	var blocks hclgen.Body

	for _, m := range t.mounts() {
		switch v := m.volume; {
		case v.block != nil:
			t.writeVolumeMount(m, parent.Block("volume_mount"))
		case v.hostPath != nil:
			entries = append(entries, t.mountHostPath(m, &blocks)...)
		case v.emptyDir != nil:
			t.mountEmptyDir(m, &blocks)
		case v.files != nil:
			m.ReadOnly = true
			t.writeBind(m, t.addFiles(m), &blocks)
		}
	}

	config.SetNonEmpty("volumes", entries)
	config.Append(&blocks)
}

func (t *task) mounts() (all []mount) {
	targets := map[string]bool{}
	for _, spec := range t.ct.VolumeMounts {
		m := mount{volumeMount: spec, volume: t.w.volumes[spec.Name], subPath: literal(spec.SubPath)}
		m.target = t.value(spec.field("mountPath"), literal(path.Join("/", spec.MountPath)))

		subPathAt := spec.field("subPath")
		if spec.SubPathExpr != "" {
			subPathAt = spec.field("subPathExpr")
			m.subPath = t.expandEnv(subPathAt, spec.SubPathExpr)
		}

		switch {
		case m.volume == nil:
			t.fail(spec.field("name"), "the pod has no volume "+string(spec.Name), "add it to volumes")
		case targets[m.target]:
			t.fail(spec.field("mountPath"), "another mount has this path", "change one of them")
		case spec.SubPath != "" && spec.SubPathExpr != "":
			t.fail(spec.position, "has both subPath and subPathExpr", "remove one of them")
		case t.checkRelative(subPathAt, string(m.subPath)):
			m.subPath = text(path.Join("/", string(m.subPath))[1:])
			m.ReadOnly = m.ReadOnly || m.volume.readOnly
			all = append(all, m)
		}
		targets[m.target] = true
	}
	return all
}

// checkRelative reports whether a path stays within its volume.
func (t *task) checkRelative(at position, name string) bool {
	if path.IsAbs(name) || slices.Contains(strings.Split(name, "/"), "..") {
		t.fail(at, "must stay within the volume", "write a relative path without ..")
		return false
	}
	return true
}

func (t *task) writeVolumeMount(m mount, b *hclgen.Body) {
	modes := map[string]string{"HostToContainer": state.PropagationToTask, "Bidirectional": state.PropagationBoth}

	b.Set("volume", m.volume.block.label)
	b.Set("destination", m.target)
	b.SetNonEmpty("sub_path", t.value(m.position, m.subPath))
	b.SetNonEmpty("read_only", m.ReadOnly)
	b.SetNonEmpty("propagation_mode", modes[m.MountPropagation])
}

func (m mount) propagation() string {
	return map[string]string{"HostToContainer": "rslave", "Bidirectional": "rshared"}[m.MountPropagation]
}

func (t *task) bindSource(m mount, dir string) string {
	return t.value(m.position, text(path.Join(dir, string(m.subPath))))
}

// writeBind mounts dir, or the mount's subPath below it.
func (t *task) writeBind(m mount, dir string, config *hclgen.Body) {
	b := config.Block("mount")
	b.Set("type", "bind")
	b.Set("source", t.bindSource(m, dir))
	b.Set("target", m.target)
	b.SetNonEmpty("readonly", m.ReadOnly)

	if m.volume.hostPath != nil {
		b.OptionalBlock("bind_options").SetNonEmpty("propagation", m.propagation())
	} else if m.propagation() != "" {
		t.refuse(m.field("mountPropagation"), "mounts propagate only in host paths and claims", "")
	}
}

// mountHostPath writes a mount block if the path must exist, and otherwise returns an entry for the list of volumes.
func (t *task) mountHostPath(m mount, config *hclgen.Body) (entry []string) {
	host := m.volume.hostPath
	if !path.IsAbs(host.Path) {
		t.fail(host.field("path"), "is not an absolute path", "start it with /")
		return nil
	}

	t.prereqs.HostPaths = true
	source := t.bindSource(m, host.Path)
	creates := host.Type == "" || host.Type == "DirectoryOrCreate"
	if !creates || strings.Contains(source+m.target, ":") {
		t.note(host.position, "the path, including any subPath, must exist on every node that may run the job")
		t.writeBind(m, host.Path, config)
		return nil
	}

	t.note(host.position, "each node has its own files at this path, and creates an empty directory if it is missing")
	options := m.propagation()
	if m.ReadOnly {
		options = strings.TrimSuffix("ro,"+options, ",")
	}
	return []string{strings.TrimSuffix(source+":"+m.target+":"+options, ":")}
}

func (t *task) mountEmptyDir(m mount, config *hclgen.Body) {
	dir := m.volume.emptyDir
	if m.volume.isTmpfs() {
		b := config.Block("mount")
		b.Set("type", "tmpfs")
		b.Set("target", m.target)
		b.SetNonEmpty("readonly", m.ReadOnly)

		options := b.Block("tmpfs_options")
		options.Set("exec", true)
		if dir.SizeLimit > 0 {
			options.Set("size", hclgen.Mebibytes(dir.SizeLimit.units()))
		}
		return
	}

	if dir.SizeLimit > 0 && dir.Medium != "Memory" {
		t.note(dir.field("sizeLimit"), "omitted: to limit the whole allocation, set `ephemeral_disk.size`")
	}
	t.writeBind(m, "../alloc/data/"+m.volume.name, config)
}
