package csi

import (
	"context"
	"slices"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"github.com/drover-io/drover/internal/errs"
)

// Controller calls a plugin's Controller service. Each method first reads the plugin's capabilities, and fails with
// codes.Unimplemented if a required one is missing.
type Controller struct{ Transport Transport }

// require returns the controller's capabilities, or an error if one of needed is missing.
func (c Controller) require(ctx context.Context, method string, needed ...string) (Capabilities, error) {
	caps, err := controllerCapabilities(ctx, c.Transport)
	if err != nil && Code(err) != codes.Unimplemented { // otherwise the plugin has no Controller service
		// The outcome of an earlier attempt remains unknown, whatever the code is.
		return nil, newError(method, codes.Unavailable, "%v", err)
	}
	for _, name := range needed {
		if !caps.Has(name) {
			return nil, newError(method, codes.Unimplemented, "the plugin does not have the capability %s", name)
		}
	}
	return caps, nil
}

// CreateRequest describes a new volume.
type CreateRequest struct {
	Volume               // ID and Context are ignored
	Name        string   // makes the call idempotent
	AccessModes []string // as in a job file

	MinBytes, MaxBytes  int64  // 0 means unspecified
	SnapshotID, CloneID string // the plugin's ID of the initial content; at most one is set
	Required, Preferred []Topology
}

// Created describes a volume that a plugin has created.
type Created struct {
	ID         string
	Bytes      int64 // 0 if unknown
	Context    map[string]string
	Topologies []Topology // where the volume is accessible; empty means everywhere
}

// CreateVolume creates a volume, or returns the existing one of that name.
func (c Controller) CreateVolume(ctx context.Context, r CreateRequest) (Created, error) {
	const method = "CreateVolume"
	req := &spec.CreateVolumeRequest{
		Name: r.Name, CapacityRange: capacityRange(r.MinBytes, r.MaxBytes), Parameters: r.Parameters,
		Secrets: r.Secrets,
	}
	needed := []string{CapCreateDelete}
	switch {
	case r.SnapshotID != "" && r.CloneID != "":
		return Created{}, newError(method, codes.InvalidArgument, "set only one of snapshot_id and clone_id")
	case r.SnapshotID != "":
		needed = append(needed, CapSnapshot)
		req.VolumeContentSource = &spec.VolumeContentSource{Type: &spec.VolumeContentSource_Snapshot{
			Snapshot: &spec.VolumeContentSource_SnapshotSource{SnapshotId: r.SnapshotID}}}
	case r.CloneID != "":
		needed = append(needed, CapClone)
		req.VolumeContentSource = &spec.VolumeContentSource{Type: &spec.VolumeContentSource_Volume{
			Volume: &spec.VolumeContentSource_VolumeSource{VolumeId: r.CloneID}}}
	}
	caps, err := c.require(ctx, method, needed...)
	if err = errs.First(checkName(method, r.Name), err); err != nil {
		return Created{}, err
	}
	if req.VolumeCapabilities, err = r.capabilities(method, r.AccessModes, caps); err != nil {
		return Created{}, err
	}
	if req.AccessibilityRequirements, err = c.topologyRequirement(ctx, r); err != nil {
		return Created{}, err
	}
	var resp spec.CreateVolumeResponse
	err = c.Transport.call(ctx, CallTimeout, spec.Controller_CreateVolume_FullMethodName, req, &resp, r.sensitive()...)
	if err != nil {
		return Created{}, err
	}
	v := resp.Volume
	out := Created{ID: v.GetVolumeId(), Bytes: max(0, v.GetCapacityBytes()), Context: v.GetVolumeContext()}
	for _, t := range v.GetAccessibleTopology() {
		if len(t.GetSegments()) > 0 {
			out.Topologies = append(out.Topologies, t.Segments)
		}
	}
	if err := errs.First(checkID(method, out.ID), checkMaps(method, out.Context),
		checkMaps(method, out.Topologies...)); err != nil {
		return Created{}, err
	}
	return out, nil
}

func (c Controller) topologyRequirement(ctx context.Context, r CreateRequest) (*spec.TopologyRequirement, error) {
	if len(r.Required)+len(r.Preferred) == 0 {
		return nil, nil
	}
	caps, err := pluginCapabilities(ctx, c.Transport)
	if err != nil {
		return nil, newError("CreateVolume", codes.Unavailable, "%v", err)
	}
	if !caps.Has(CapTopology) {
		return nil, newError("CreateVolume", codes.InvalidArgument,
			"the plugin does not support topologies; remove topology_request")
	}
	convert := func(list []Topology) (out []*spec.Topology) {
		for _, segments := range list {
			out = append(out, &spec.Topology{Segments: segments})
		}
		return out
	}
	return &spec.TopologyRequirement{Requisite: convert(r.Required), Preferred: convert(r.Preferred)}, nil
}

func capacityRange(minBytes, maxBytes int64) *spec.CapacityRange {
	if minBytes == 0 && maxBytes == 0 {
		return nil
	}
	return &spec.CapacityRange{RequiredBytes: minBytes, LimitBytes: maxBytes}
}

// ValidateVolume checks that an existing volume supports the access modes. It succeeds if the plugin does not implement
// the call.
func (c Controller) ValidateVolume(ctx context.Context, v Volume, accessModes []string) error {
	const method = "ValidateVolumeCapabilities"
	caps, err := c.require(ctx, method)
	if err != nil {
		return err
	}
	req := &spec.ValidateVolumeCapabilitiesRequest{
		VolumeId: v.ID, VolumeContext: v.Context, Parameters: v.Parameters, Secrets: v.Secrets,
	}
	if req.VolumeCapabilities, err = v.capabilities(method, accessModes, caps); err != nil {
		return err
	}
	var resp spec.ValidateVolumeCapabilitiesResponse
	err = c.Transport.call(ctx, CallTimeout, spec.Controller_ValidateVolumeCapabilities_FullMethodName, req, &resp,
		v.sensitive()...)
	switch {
	case Code(err) == codes.Unimplemented:
		return nil
	case err != nil:
		return err
	case resp.Confirmed == nil && resp.Message != "":
		return newError(method, codes.InvalidArgument, "%s", sanitize(resp.Message, v.sensitive()))
	}
	// Several plugins confirm without listing anything. Those that cannot mount the volume fail later.
	confirmed := resp.Confirmed.GetVolumeCapabilities()
	for i, want := range req.VolumeCapabilities {
		same := func(got *spec.VolumeCapability) bool {
			return got.GetAccessMode().GetMode() == want.AccessMode.Mode && got.GetBlock() == nil
		}
		if len(confirmed) > 0 && !slices.ContainsFunc(confirmed, same) {
			return newError(method, codes.InvalidArgument, "the plugin did not confirm the access mode %s",
				accessModes[i])
		}
	}
	return nil
}

// DeleteVolume deletes a volume and its data. It succeeds if the volume does not exist.
func (c Controller) DeleteVolume(ctx context.Context, v Volume) error {
	if _, err := c.require(ctx, "DeleteVolume", CapCreateDelete); err != nil {
		return err
	}
	err := c.Transport.call(ctx, CallTimeout, spec.Controller_DeleteVolume_FullMethodName,
		&spec.DeleteVolumeRequest{VolumeId: v.ID, Secrets: v.Secrets}, &spec.DeleteVolumeResponse{}, v.sensitive()...)
	if NotFound(err) {
		return nil
	}
	return err
}

// PublishVolume attaches a volume to the node that the plugin calls nodeID, and returns the publish context. The
// attachment serves all allocations on the node, so it is read-only only if the access mode allows no writer.
func (c Controller) PublishVolume(ctx context.Context, v Volume, nodeID, accessMode string) (map[string]string, error) {
	const method = "ControllerPublishVolume"
	caps, err := c.require(ctx, method, CapPublish)
	if err != nil {
		return nil, err
	}
	req := &spec.ControllerPublishVolumeRequest{
		VolumeId: v.ID, NodeId: nodeID, Readonly: readerOnly(accessMode) && caps.Has(CapPublishReadOnly),
		Secrets: v.Secrets, VolumeContext: v.Context,
	}
	if req.VolumeCapability, err = v.capability(method, accessMode, caps); err != nil {
		return nil, err
	}
	var resp spec.ControllerPublishVolumeResponse
	err = c.Transport.call(ctx, CallTimeout, spec.Controller_ControllerPublishVolume_FullMethodName, req, &resp,
		v.sensitive()...)
	if err = errs.First(err, checkMaps(method, resp.PublishContext)); err != nil {
		return nil, err
	}
	return resp.PublishContext, nil
}

// UnpublishVolume detaches a volume from a node. After any error, including NotFound, the volume may still be attached.
func (c Controller) UnpublishVolume(ctx context.Context, v Volume, nodeID string) error {
	const method = "ControllerUnpublishVolume"
	if nodeID == "" { // the plugin would detach the volume from all nodes
		return newError(method, codes.InvalidArgument, "the plugin's ID of the node is unknown")
	}
	if _, err := c.require(ctx, method, CapPublish); err != nil {
		return err
	}
	return c.Transport.call(ctx, CallTimeout, spec.Controller_ControllerUnpublishVolume_FullMethodName,
		&spec.ControllerUnpublishVolumeRequest{VolumeId: v.ID, NodeId: nodeID, Secrets: v.Secrets},
		&spec.ControllerUnpublishVolumeResponse{}, v.sensitive()...)
}

// Expanded is the result of ExpandVolume.
type Expanded struct {
	Bytes        int64
	NodeRequired bool // the volume must also be expanded on a node that has mounted it
}

// ExpandVolume grows a volume. accessMode may be "". The caller must not expand a volume that is in use unless the
// plugin has CapOnlineExpansion.
func (c Controller) ExpandVolume(ctx context.Context, v Volume, accessMode string, minBytes,
	maxBytes int64) (Expanded, error) {
	const method = "ControllerExpandVolume"
	caps, err := c.require(ctx, method, CapExpand)
	req := &spec.ControllerExpandVolumeRequest{
		VolumeId: v.ID, CapacityRange: capacityRange(minBytes, maxBytes), Secrets: v.Secrets,
	}
	if err == nil && accessMode != "" {
		req.VolumeCapability, err = v.capability(method, accessMode, caps)
	}
	if err != nil {
		return Expanded{}, err
	}
	var resp spec.ControllerExpandVolumeResponse
	err = c.Transport.call(ctx, CallTimeout, spec.Controller_ControllerExpandVolume_FullMethodName, req, &resp,
		v.sensitive()...)
	if err != nil {
		return Expanded{}, err
	}
	if resp.CapacityBytes != 0 && resp.CapacityBytes < minBytes {
		return Expanded{}, newError(method, codes.OutOfRange, "the volume has %d bytes instead of at least %d",
			resp.CapacityBytes, minBytes)
	}
	return Expanded{Bytes: max(resp.CapacityBytes, minBytes), NodeRequired: resp.NodeExpansionRequired}, nil
}
