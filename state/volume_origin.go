package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
)

// origin returns the Volume.Origin that a request expects, or "" if it accepts any.
func (v *VolumeRequest) origin() string {
	if !v.Create || v.PerAlloc {
		return ""
	}
	return cmp.Or(v.Origin, v.Source)
}

// recordOrigin sets the origin of a volume that was created before its job was registered.
func (t *tx) recordOrigin(namespace string, r *VolumeRequest) {
	if r.origin() == "" {
		return
	}

	old := t.next.Volume(t.next.VolumeKey(namespace, r.Source, false))
	if old != nil && old.Origin == "" && !old.Deleted && cmp.Or(old.Namespace, NamespaceDefault) == namespace {
		v := *old
		v.Origin = r.origin()
		t.putVolume(&v)
	}
}

// nameTrouble explains that other data has the name of a request with Create or NoHostVolume, or returns nil. That
// includes a host_volume, which a node may declare after the permissions for the job were checked.
func (s *Snapshot) nameTrouble(key string, r *VolumeRequest) *VolumeTrouble {
	if r.NoHostVolume && s.IsHostVolume(key) {
		return &VolumeTrouble{
			fmt.Sprintf("volume %q is now a host_volume, which the job's submitter may not mount", volumeName(key)),
			"choose another name, or run the job file again with a token that may mount it",
		}
	}
	if !r.Create {
		return nil
	}

	v := s.Volume(key)
	if s.IsHostVolume(key) {
		return &VolumeTrouble{fmt.Sprintf("volume %q cannot be created, because it is a host_volume", volumeName(key)),
			"choose another name or, to mount it, remove `create` (in a Compose file, set `external: true`)"}
	}
	if v == nil || v.Deleted || v.Origin == "" || r.origin() == "" || v.Origin == r.origin() {
		return nil
	}

	describe := func(origin string) string {
		if origin == v.Name {
			return "a named volume"
		}
		return fmt.Sprintf("the path %q", origin)
	}
	return &VolumeTrouble{
		fmt.Sprintf("volume %q has the data of %s, but is requested for %s", v.Name, describe(v.Origin),
			describe(r.origin())),
		"give the latter another name or, if that data is no longer needed, run " +
			wording.InlineCommand("volume delete", v.Namespace, v.Name),
	}
}

// relatedVolumes returns the names of the other volumes that may hold data of a request: those whose origin is above or
// below its own, and its former sources unless they are known to stand for something else.
func (s *Snapshot) relatedVolumes(namespace string, r *VolumeRequest) []string {
	if r.Origin == "" {
		return r.formerSources()
	}

	names := slices.DeleteFunc(slices.Clone(r.formerSources()), func(name string) bool {
		v := s.Volume(s.VolumeKey(namespace, name, true))
		return v != nil && v.Origin != ""
	})
	contains := func(dir, name string) bool {
		rest, found := strings.CutPrefix(name, dir)
		return found && dir != "" && (rest == "" || rest[0] == '/')
	}
	for v := range s.Volumes() {
		overlaps := contains(v.Origin, r.Origin) || contains(r.Origin, v.Origin)
		if overlaps && !v.Deleted && v.Name != r.Source && s.VolumeKey(namespace, v.Name, false) == v.Key() {
			names = append(names, v.Name)
		}
	}
	return names
}
