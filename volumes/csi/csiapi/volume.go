package csiapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

const fileSystem = "file-system"

// Row converts a specification to a row without its ID, and the secrets that are to be sealed in it.
func Row(spec *api.CSIVolume, namespace string, register bool) (*state.Volume, state.CSISecrets, error) {
	c := &state.CSIVolume{PluginID: spec.PluginID, Name: spec.Name, Registered: register, Parameters: spec.Parameters}
	if register {
		c.ExternalID, c.Context = spec.ExternalID, spec.Context
	} else {
		c.SnapshotID, c.CloneID = spec.SnapshotID, spec.CloneID
	}
	if t := spec.RequestedTopologies; t != nil {
		c.Required, c.Preferred = t.Required, t.Preferred
	}
	secrets := state.CSISecrets{Secrets: spec.Secrets}
	if o := spec.MountOptions; o != nil {
		c.FSType, secrets.MountFlags = o.FSType, o.MountFlags
	}
	v := &state.Volume{Name: spec.ID, Namespace: namespace, CSI: c, CapacityMinMB: wholeMB(spec.RequestedCapacityMin),
		CapacityMaxMB: wholeMB(spec.RequestedCapacityMax), GID: spec.GID}
	for _, capability := range spec.RequestedCapabilities {
		if mode := capability.AttachmentMode; mode != "" && mode != fileSystem {
			return nil, secrets, fmt.Errorf("capability.attachment_mode: %.50q is not supported; use %q", mode,
				fileSystem)
		}
		if !slices.Contains(v.AccessModes, capability.AccessMode) {
			v.AccessModes = append(v.AccessModes, capability.AccessMode)
		}
	}
	return v, secrets, cmp.Or(v.ValidateCSI(), secrets.Validate())
}

// wholeMB rounds a size up to MiB. A negative size stays negative.
func wholeMB(bytes int64) int64 {
	if bytes > 0 {
		return (bytes-1)>>20 + 1
	}
	return bytes >> 20
}

// Status returns the api.Volume constant for a CSI volume.
func Status(v *state.CSIVolume, p *state.CSIPlugin) string {
	switch {
	case v.Deleting:
		return api.VolumeDeleting
	case v.Step == state.CSIStepFailed:
		return api.VolumeFailed
	case !v.Usable():
		return api.VolumePending
	case v.Step == state.CSIStepExpand:
		return api.VolumeExpanding
	case state.HealthyTasks(p.Nodes) == 0 || v.Attaches && p.Controller() == nil:
		return api.VolumeUnavailable
	}
	return api.VolumeReady
}

// Describe completes the view of a CSI volume, and removes what only its plugin may see.
func Describe(view *api.VolumeView, p *state.CSIPlugin) {
	view.Status, view.Problem = Status(view.CSI, p), view.CSIProblem(p)
	view.CSI = view.CSI.Redacted()
	view.NodeNames = nil
	for i := range view.CSI.Claims {
		c := &view.CSI.Claims[i]
		c.Problem = c.Delay(p)
		if c.State != state.CSIClaimFenced {
			view.NodeNames = append(view.NodeNames, c.NodeName)
		}
	}
	slices.Sort(view.NodeNames)
}

// Volume returns a volume in Nomad's format. It lists the allocations for which visible returns true.
func Volume(snap *state.Snapshot, v *state.Volume, p *state.CSIPlugin, visible func(*state.Alloc) bool) api.CSIVolume {
	c := v.CSI
	out := api.CSIVolume{
		ID: v.Name, Name: c.Name, Namespace: v.Namespace, PluginID: c.PluginID, ExternalID: c.ExternalID,
		RequestedCapacityMin: v.CapacityMinMB << 20, RequestedCapacityMax: v.CapacityMaxMB << 20,
		Parameters: c.Parameters, Context: c.Context, SnapshotID: c.SnapshotID, CloneID: c.CloneID, GID: v.GID,
		Status: Status(c, p), Problem: v.CSIProblem(p), Capacity: v.Capacity, Topologies: c.Topologies,
		CSIPluginHealth: health(p), ProviderVersion: p.ProviderVersion,
		CreateIndex: v.CreateIndex, ModifyIndex: v.ModifyIndex,
	}
	out.Schedulable = out.Status == api.VolumeReady || out.Status == api.VolumeExpanding
	for _, mode := range v.AccessModes {
		out.RequestedCapabilities = append(out.RequestedCapabilities,
			api.CSICapability{AccessMode: mode, AttachmentMode: fileSystem})
	}
	if len(c.Required)+len(c.Preferred) > 0 {
		out.RequestedTopologies = &api.CSITopologyRequest{Required: c.Required, Preferred: c.Preferred}
	}
	if c.FSType != "" || c.HasMountFlags {
		out.MountOptions = &state.CSIMountOptions{FSType: c.FSType}
		if c.HasMountFlags {
			out.MountOptions.MountFlags = []string{api.Redacted}
		}
	}
	for i := range c.Claims {
		if claim := &c.Claims[i]; claim.State != state.CSIClaimFenced {
			out.AccessMode, out.AttachmentMode = claim.AccessMode, fileSystem
			addUsers(snap, &out, v, snap.ClaimAllocs(claim), visible)
		}
	}
	return out
}

func addUsers(snap *state.Snapshot, out *api.CSIVolume, v *state.Volume, users []*state.Alloc,
	visible func(*state.Alloc) bool) {
	for _, a := range users {
		if use, _ := snap.CSIUse(a, v); use.Writes {
			out.CurrentWriters++
		} else {
			out.CurrentReaders++
		}
		if visible(a) {
			out.Allocations = append(out.Allocations, allocation(snap, a))
		}
	}
}

func allocation(snap *state.Snapshot, a *state.Alloc) api.CSIAllocation {
	return api.CSIAllocation{
		ID: a.ID, Name: a.Name, Namespace: a.Namespace, NodeID: a.NodeID, NodeName: a.NodeName, JobID: a.JobID,
		TaskGroup: a.TaskGroup, JobVersion: a.JobVersion, DesiredStatus: a.DesiredStatus,
		ClientStatus: snap.ClientStatus(a), CreateTime: snap.Date(a.CreateTime),
		ModifyTime: snap.Date(max(a.CreateTime, a.ClientModifyTime)),
	}
}

// ParseSecrets parses the value of api.HeaderCSISecrets. A part without an equals sign continues the previous value.
func ParseSecrets(header string) map[string]string {
	secrets, last := map[string]string{}, ""
	for part := range strings.SplitSeq(header, ",") {
		if key, value, ok := strings.Cut(part, "="); ok && key != "" {
			secrets[key], last = value, key
		} else if last != "" {
			secrets[last] += "," + part
		}
	}
	return secrets
}

// Find returns the first volume of a plugin that matches, or nil.
func Find(snap *state.Snapshot, pluginID string, matches func(*state.CSIVolume) bool) *state.Volume {
	for v := range snap.Volumes() {
		if v.CSI != nil && v.CSI.PluginID == pluginID && matches(v.CSI) {
			return v
		}
	}
	return nil
}

// ByExternalID returns the volume that has an ID in a plugin's storage system, or nil.
func ByExternalID(snap *state.Snapshot, pluginID, id string) *state.Volume {
	return Find(snap, pluginID, func(v *state.CSIVolume) bool {
		return id != "" && v.ExternalID == id && v.Step != state.CSIStepFailed
	})
}

// BySnapshot returns the volume of which a snapshot was taken through the cluster, or nil.
func BySnapshot(snap *state.Snapshot, pluginID, id string) *state.Volume {
	return Find(snap, pluginID, func(v *state.CSIVolume) bool { return slices.Contains(v.Snapshots, id) })
}
