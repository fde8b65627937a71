package runtime

import (
	"github.com/drover-io/drover/state"
)

// VolumeNames maps the names of Docker volumes in a task's config to the keys that identify them on the node.
type VolumeNames struct {
	Scope *state.VolumeScope // nil means that every name is its own key
	// Claimed has the keys of the volumes that the servers know the allocation to use, and whether it may write.
	Claimed map[string]bool
}

// Unclaimed reports whether a mount would go unnoticed by the servers, which decide who may write to a created volume
// and when it may be moved or deleted.
func (v VolumeNames) Unclaimed(key string, writes bool) bool {
	mayWrite, claimed := v.Claimed[key]
	return v.Scope != nil && (!claimed || writes && !mayWrite)
}

// volumeKey is the key of the volume that the allocation mounts for a request.
func (r *record) volumeKey(v *state.VolumeRequest) string {
	return r.Volumes.Key(r.Alloc.Namespace, v.SourceOf(r.Alloc.Index), v.Named())
}

// volumeRequests are the allocation's volumes whose names its job determines.
func (r *record) volumeRequests() (known []state.VolumeRequest) {
	if r.Job == nil {
		return nil
	}
	for _, v := range r.Job.VolumeRequests(r.group()) {
		if !v.Dynamic() {
			known = append(known, v)
		}
	}
	return known
}

func (r *record) volumeNames() VolumeNames {
	names := VolumeNames{Scope: r.Volumes}
	for _, v := range r.volumeRequests() {
		if names.Claimed == nil {
			names.Claimed = map[string]bool{}
		}
		key := r.volumeKey(&v)
		names.Claimed[key] = names.Claimed[key] || !v.ReadOnly
	}
	return names
}
