package kubernetes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
)

// podVolume is a volume of a pod, with its claim resolved. At most one of its sources is set.
type podVolume struct {
	name     string
	readOnly bool
	mounts   []volumeMount

	emptyDir *emptyDirVolumeSource
	files    *projectedVolumeSource
	hostPath *hostPathVolumeSource
	block    *volumeBlock

	isConfigMap bool // files is a configMap volume
}

// volumeBlock is a volume block of a group.
type volumeBlock struct {
	label, kind, source string
	capacity            quantity // 0 if the volume must exist
	accessMode          string
	perAlloc, written   bool
}

// resolveVolumes sets w.volumes.
func (c *converter) resolveVolumes(w *workload) {
	mounts := map[dnsName][]volumeMount{}
	for _, ct := range w.containers() {
		for _, m := range ct.VolumeMounts {
			mounts[m.Name] = append(mounts[m.Name], m)
		}
	}

	w.volumes = map[dnsName]*podVolume{}
	add := func(at position, name dnsName) (v *podVolume, mounted bool) {
		w.volumes[name] = &podVolume{name: string(name), mounts: mounts[name]}
		if mounts[name] == nil {
			c.note(at, "a volume that no container mounts is omitted")
		}
		return w.volumes[name], mounts[name] != nil
	}

	for i := range w.pod.Volumes {
		spec := &w.pod.Volumes[i]
		if w.volumes[spec.Name] != nil {
			c.fail(spec.field("name"), "another volume has this name", "rename one of them")
		}
		if v, mounted := add(spec.position, spec.Name); mounted {
			c.resolveVolume(w, spec, v)
		}
	}

	// A claim template replaces a volume with the same name.
	for _, template := range valueOr(w.stateful, statefulSetSpec{}).VolumeClaimTemplates {
		if v, mounted := add(template.position, dnsName(template.Metadata.Name)); mounted {
			c.resolveClaimTemplate(w, &template.Spec, v)
		}
	}
	w.mergeVolumeBlocks()
}

func (c *converter) resolveVolume(w *workload, spec *volume, v *podVolume) {
	files := cmp.Or(spec.ConfigMap, spec.Secret, spec.DownwardAPI)
	sources := countTrue(spec.ConfigMap != nil, spec.Secret != nil, spec.DownwardAPI != nil, spec.Projected != nil,
		spec.EmptyDir != nil, spec.HostPath != nil, spec.NFS != nil, spec.PersistentVolumeClaim != nil)

	switch {
	case sources > 1:
		c.fail(spec.position, "has several sources", "keep one of them")
	case files != nil:
		only := volumeProjection{ConfigMap: spec.ConfigMap, Secret: spec.Secret, DownwardAPI: spec.DownwardAPI}
		v.files = &projectedVolumeSource{Sources: []volumeProjection{only}}
		v.isConfigMap = spec.ConfigMap != nil
	case spec.Projected != nil && strings.HasPrefix(v.name, "kube-api-access-"):
	case spec.Projected != nil:
		v.files = spec.Projected
	case spec.HostPath != nil:
		v.hostPath = spec.HostPath
	case spec.NFS != nil:
		address := spec.NFS.address()
		name := fmt.Sprintf("%s-%08x", dnsLabel("nfs/"+spec.NFS.Path, 50), checksum(address))
		v.block, v.readOnly = c.share(w, spec.NFS.position, name, "nfs", address), spec.NFS.ReadOnly
	case spec.PersistentVolumeClaim != nil:
		c.resolveClaim(w, spec.PersistentVolumeClaim, v)
	case spec.EmptyDir != nil || hasOnlyName(spec):
		v.emptyDir = cmp.Or(spec.EmptyDir, &emptyDirVolumeSource{position: spec.position})
	default:
		c.note(spec.position, "a volume whose source is omitted is not mounted")
	}
}

// hasOnlyName reports whether a volume has no source, which makes it an emptyDir.
func hasOnlyName(spec *volume) bool {
	for key, value := range entries(spec.node) {
		if key.Value != "name" && !isNull(value) {
			return false
		}
	}
	return true
}

func (w *workload) sortedVolumes() []*podVolume {
	return slices.SortedFunc(maps.Values(w.volumes), func(a, b *podVolume) int { return cmp.Compare(a.name, b.name) })
}

// mergeVolumeBlocks makes the volumes with the same source share one block.
func (w *workload) mergeVolumeBlocks() {
	shared := map[volumeBlock]*volumeBlock{}
	for _, v := range w.sortedVolumes() {
		if v.block == nil {
			continue
		}

		key := *v.block
		if shared[key] == nil {
			shared[key], v.block.label = v.block, v.name
		}
		v.block = shared[key]

		if !v.readOnly && slices.ContainsFunc(v.mounts, func(m volumeMount) bool { return !m.ReadOnly }) {
			v.block.written = true
		}
	}
}

func (w *workload) writeVolumes(group *hclgen.Body) {
	for _, v := range w.sortedVolumes() {
		if v.block == nil || v.block.label != v.name {
			continue
		}

		b := group.Block("volume", v.name)
		b.SetNonEmpty("type", v.block.kind)
		b.Set("source", v.block.source)
		b.SetNonEmpty("per_alloc", v.block.perAlloc)
		if v.block.capacity > 0 {
			b.Set("capacity", hclgen.Mebibytes(v.block.capacity.units()))
		}
		b.SetNonEmpty("access_mode", v.block.accessMode)

		if gid := w.pod.SecurityContext.FSGroup; gid != nil && v.takesFSGroup() {
			b.Set("group", *gid)
		}
	}
}

// takesFSGroup reports whether fsGroup changes a claim's files. As in Kubernetes, it does not change those of a share.
func (v *podVolume) takesFSGroup() bool {
	return v.block != nil && v.block.written && v.block.kind == ""
}
