package csiplugin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/drover-io/drover/volumes/csi"
)

const (
	mib         = 1 << 20
	defaultSize = 16 * mib
	minXFSSize  = 300 * mib
	maxSize     = 1 << 40
)

// ControllerGetCapabilities implements spec.ControllerServer.
func (p *plugin) ControllerGetCapabilities(context.Context,
	*spec.ControllerGetCapabilitiesRequest) (*spec.ControllerGetCapabilitiesResponse, error) {
	var resp spec.ControllerGetCapabilitiesResponse
	for _, name := range []string{csi.CapCreateDelete, csi.CapPublish, csi.CapPublishReadOnly, csi.CapSnapshot,
		csi.CapListSnapshots, csi.CapClone, csi.CapExpand, csi.CapSingleNodeMultiWriter} {
		if p.has(name) {
			t := spec.ControllerServiceCapability_RPC_Type(spec.ControllerServiceCapability_RPC_Type_value[name])
			resp.Capabilities = append(resp.Capabilities, &spec.ControllerServiceCapability{
				Type: &spec.ControllerServiceCapability_Rpc{Rpc: &spec.ControllerServiceCapability_RPC{Type: t}}})
		}
	}
	return &resp, nil
}

func idOf(prefix, name string) string {
	sum := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%s-%x", prefix, sum[:8])
}

// sizeFor returns a whole number of MiB within a range.
func sizeFor(r *spec.CapacityRange, least int64) (int64, error) {
	size := max(r.GetRequiredBytes(), least)
	if size <= maxSize {
		size = (size + mib - 1) / mib * mib
	}
	if size > cmp.Or(r.GetLimitBytes(), maxSize) || size > maxSize {
		return 0, status.Errorf(codes.OutOfRange, "cannot provide %d bytes within the limit", size)
	}
	return size, nil
}

// CreateVolume implements spec.ControllerServer.
func (p *plugin) CreateVolume(_ context.Context, r *spec.CreateVolumeRequest) (*spec.CreateVolumeResponse, error) {
	if r.Name == "" {
		return nil, invalid("name")
	}
	if err := p.checkCapabilities(r.VolumeCapabilities...); err != nil {
		return nil, err
	}
	out := &spec.Volume{VolumeId: idOf("vol", r.Name), ContentSource: r.VolumeContentSource}
	out.VolumeContext = map[string]string{"volume": out.VolumeId}
	err := p.storage.update(func(st *State) error {
		v, err := p.create(st, out.VolumeId, r)
		if err != nil {
			return err
		}
		out.CapacityBytes = v.Bytes
		if v.Zone != "" {
			out.AccessibleTopology = []*spec.Topology{{Segments: map[string]string{"zone": v.Zone}}}
		}
		return nil
	})
	return &spec.CreateVolumeResponse{Volume: out}, err
}

func (p *plugin) create(st *State, id string, r *spec.CreateVolumeRequest) (*Volume, error) {
	sourceID := cmp.Or(r.VolumeContentSource.GetSnapshot().GetSnapshotId(),
		r.VolumeContentSource.GetVolume().GetVolumeId())
	if v := st.Volumes[id]; v != nil {
		if size, err := sizeFor(r.CapacityRange, v.Bytes); err != nil || size != v.Bytes || v.Source != sourceID {
			return nil, status.Errorf(codes.AlreadyExists, "volume %q exists with another size or source", r.Name)
		}
		return v, nil
	}
	v := &Volume{ID: id, Name: r.Name, Source: sourceID, Zone: p.cfg.Zone, Parameters: r.Parameters}
	source, least := st.Volumes[sourceID], int64(defaultSize)
	v.FSType = cmp.Or(r.VolumeCapabilities[0].GetMount().FsType, r.Parameters["fs"], "ext4")
	if v.FSType == "xfs" {
		least = minXFSSize
	}
	if s := st.Snapshots[sourceID]; s != nil {
		source = &s.Volume
	}
	if p.finds(source) {
		least, v.FSType = source.Bytes, source.FSType
	} else if sourceID != "" {
		return nil, status.Errorf(codes.NotFound, "source %s does not exist", sourceID)
	}
	var err error
	if v.Bytes, err = sizeFor(r.CapacityRange, least); err != nil {
		return nil, err
	}
	v.FSBytes = v.Bytes
	if source != nil {
		v.FSBytes = source.FSBytes
	}
	topologies := slices.Concat(r.AccessibilityRequirements.GetPreferred(), r.AccessibilityRequirements.GetRequisite())
	if len(topologies) > 0 && !p.cfg.Local {
		v.Zone = topologies[0].Segments["zone"]
	}
	if err := p.backend.create(v, source); err != nil {
		return nil, err
	}
	st.Volumes[id] = v
	return v, nil
}

// DeleteVolume implements spec.ControllerServer.
func (p *plugin) DeleteVolume(_ context.Context, r *spec.DeleteVolumeRequest) (*spec.DeleteVolumeResponse, error) {
	return &spec.DeleteVolumeResponse{}, ignoreNotFound(p.withVolume(r.VolumeId, func(st *State, v *Volume) error {
		if len(v.Attached) > 0 {
			return st.misuse(codes.FailedPrecondition, "volume %s is deleted while it is attached", v.ID)
		}
		delete(st.Volumes, v.ID)
		return p.backend.remove(v)
	}))
}

func ignoreNotFound(err error) error {
	if status.Code(err) == codes.NotFound {
		return nil
	}
	return err
}

// ValidateVolumeCapabilities implements spec.ControllerServer.
func (p *plugin) ValidateVolumeCapabilities(_ context.Context,
	r *spec.ValidateVolumeCapabilitiesRequest) (*spec.ValidateVolumeCapabilitiesResponse, error) {
	if len(r.VolumeCapabilities) == 0 {
		return nil, invalid("volume_capabilities")
	}
	var resp spec.ValidateVolumeCapabilitiesResponse
	if err := p.checkCapabilities(r.VolumeCapabilities...); err != nil {
		resp.Message = status.Convert(err).Message()
	} else {
		resp.Confirmed = &spec.ValidateVolumeCapabilitiesResponse_Confirmed{VolumeCapabilities: r.VolumeCapabilities}
	}
	return &resp, p.withVolume(r.VolumeId, func(*State, *Volume) error { return nil })
}

// ControllerPublishVolume implements spec.ControllerServer.
func (p *plugin) ControllerPublishVolume(_ context.Context,
	r *spec.ControllerPublishVolumeRequest) (*spec.ControllerPublishVolumeResponse, error) {
	if r.NodeId == "" {
		return nil, invalid("node_id")
	}
	if err := p.checkCapabilities(r.VolumeCapability); err != nil {
		return nil, err
	}
	var resp spec.ControllerPublishVolumeResponse
	return &resp, p.withVolume(r.VolumeId, func(st *State, v *Volume) error {
		if r.Readonly && !p.has(csi.CapPublishReadOnly) {
			return st.misuse(codes.InvalidArgument, "readonly is set without the capability")
		}
		want := Attachment{ReadOnly: r.Readonly,
			Shared: strings.HasPrefix(r.VolumeCapability.AccessMode.Mode.String(), "MULTI_NODE")}
		err := st.attach(v, r.NodeId, want)
		resp.PublishContext = map[string]string{"token": v.Attached[r.NodeId].Token}
		return err
	})
}

func (st *State) attach(v *Volume, node string, want Attachment) error {
	zone, known := st.Nodes[node]
	switch have, attached := v.Attached[node]; {
	case !known:
		return status.Errorf(codes.NotFound, "node %s does not exist", node)
	case attached && (have.ReadOnly != want.ReadOnly || have.Shared != want.Shared):
		return status.Errorf(codes.AlreadyExists, "volume %s is attached to %s in another mode", v.ID, node)
	case attached:
		return nil
	case v.Zone != "" && v.Zone != zone:
		return st.misuse(codes.InvalidArgument, "volume %s is in zone %s, and node %s is not", v.ID, v.Zone, node)
	}
	for other, a := range v.Attached {
		if !a.Shared || !want.Shared {
			return status.Errorf(codes.FailedPrecondition, "volume %s is attached to node %s", v.ID, other)
		}
	}
	count := int64(0)
	for _, o := range st.Volumes {
		if _, attached := o.Attached[node]; attached {
			count++
		}
	}
	if limit := st.Limits[node]; limit > 0 && count >= limit {
		return status.Errorf(codes.ResourceExhausted, "node %s has %d volumes", node, count)
	}
	v.Attachments++
	want.Token = fmt.Sprint(node, "/", v.Attachments)
	if v.Attached == nil {
		v.Attached = map[string]Attachment{}
	}
	v.Attached[node] = want
	return nil
}

// ControllerUnpublishVolume implements spec.ControllerServer.
func (p *plugin) ControllerUnpublishVolume(_ context.Context,
	r *spec.ControllerUnpublishVolumeRequest) (*spec.ControllerUnpublishVolumeResponse, error) {
	err := p.withVolume(r.VolumeId, func(_ *State, v *Volume) error {
		maps.DeleteFunc(v.Attached, func(node string, _ Attachment) bool { return node == r.NodeId || r.NodeId == "" })
		if len(v.Attached) > 0 {
			return nil
		}
		return p.backend.fence(v)
	})
	return &spec.ControllerUnpublishVolumeResponse{}, ignoreNotFound(err)
}

// ControllerExpandVolume implements spec.ControllerServer.
func (p *plugin) ControllerExpandVolume(_ context.Context,
	r *spec.ControllerExpandVolumeRequest) (*spec.ControllerExpandVolumeResponse, error) {
	if r.CapacityRange == nil {
		return nil, invalid("capacity_range")
	}
	resp := &spec.ControllerExpandVolumeResponse{NodeExpansionRequired: true}
	return resp, p.withVolume(r.VolumeId, func(st *State, v *Volume) (err error) {
		if len(v.Attached) > 0 && !p.has(csi.CapOnlineExpansion) {
			return st.misuse(codes.FailedPrecondition, "volume %s is expanded while it is attached", v.ID)
		}
		if resp.CapacityBytes, err = sizeFor(r.CapacityRange, v.Bytes); err != nil {
			return err
		}
		v.Bytes = resp.CapacityBytes
		return p.backend.grow(v)
	})
}
