package csiplugin

import (
	"context"
	"errors"
	"io/fs"
	"os"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/drover-io/drover/volumes/csi"
)

// NodeGetCapabilities implements spec.NodeServer.
func (p *plugin) NodeGetCapabilities(context.Context,
	*spec.NodeGetCapabilitiesRequest) (*spec.NodeGetCapabilitiesResponse, error) {
	var resp spec.NodeGetCapabilitiesResponse
	names := []string{csi.CapStage, csi.CapExpand, csi.CapSingleNodeMultiWriter}
	if p.cfg.Extras {
		names = append(names, csi.CapStats, csi.CapMountGroup)
	}
	for _, name := range names {
		if p.has(name) {
			t := spec.NodeServiceCapability_RPC_Type(spec.NodeServiceCapability_RPC_Type_value[name])
			resp.Capabilities = append(resp.Capabilities, &spec.NodeServiceCapability{
				Type: &spec.NodeServiceCapability_Rpc{Rpc: &spec.NodeServiceCapability_RPC{Type: t}}})
		}
	}
	return &resp, nil
}

// NodeGetInfo implements spec.NodeServer.
func (p *plugin) NodeGetInfo(context.Context, *spec.NodeGetInfoRequest) (*spec.NodeGetInfoResponse, error) {
	resp := &spec.NodeGetInfoResponse{NodeId: p.cfg.NodeID, MaxVolumesPerNode: p.cfg.MaxVolumes}
	if p.cfg.Zone != "" {
		resp.AccessibleTopology = &spec.Topology{Segments: map[string]string{"zone": p.cfg.Zone}}
	}
	return resp, p.storage.update(func(st *State) error {
		st.Nodes[p.cfg.NodeID], st.Limits[p.cfg.NodeID] = p.cfg.Zone, p.cfg.MaxVolumes
		return nil
	})
}

// checkAttached returns an error unless the volume is attached with the given publish context, if that is required.
func (p *plugin) checkAttached(st *State, v *Volume, publishContext map[string]string) error {
	a, attached := v.Attached[p.cfg.NodeID]
	switch {
	case !p.attaches():
		return nil
	case publishContext["token"] == "":
		return st.misuse(codes.InvalidArgument, "volume %s is mounted without its publish context", v.ID)
	case !attached || a.Token != publishContext["token"]: // it may have been fenced in the meantime
		return status.Errorf(codes.FailedPrecondition, "volume %s is not attached to %s", v.ID, p.cfg.NodeID)
	}
	return nil
}

// NodeStageVolume implements spec.NodeServer.
func (p *plugin) NodeStageVolume(_ context.Context,
	r *spec.NodeStageVolumeRequest) (*spec.NodeStageVolumeResponse, error) {
	if r.StagingTargetPath == "" {
		return nil, invalid("staging_target_path")
	}
	if err := p.checkCapabilities(r.VolumeCapability); err != nil {
		return nil, err
	}
	path := p.backend.resolve(r.StagingTargetPath)
	return &spec.NodeStageVolumeResponse{}, p.withVolume(r.VolumeId, func(st *State, v *Volume) error {
		if _, err := os.Stat(path); err != nil || !p.has(csi.CapStage) {
			return st.misuse(codes.InvalidArgument, "volume %s is staged without a directory or the capability", v.ID)
		}
		if err := p.checkAttached(st, v, r.PublishContext); err != nil {
			return err
		}
		if mounted, err := p.backend.mounted(path); mounted || err != nil {
			return err
		}
		return p.backend.mount(v, path)
	})
}

// NodePublishVolume implements spec.NodeServer.
func (p *plugin) NodePublishVolume(_ context.Context,
	r *spec.NodePublishVolumeRequest) (*spec.NodePublishVolumeResponse, error) {
	if r.TargetPath == "" {
		return nil, invalid("target_path")
	}
	if err := p.checkCapabilities(r.VolumeCapability); err != nil {
		return nil, err
	}
	target := p.backend.resolve(r.TargetPath)
	return &spec.NodePublishVolumeResponse{}, p.withVolume(r.VolumeId, func(st *State, v *Volume) error {
		if p.has(csi.CapStage) != (r.StagingTargetPath != "") {
			return st.misuse(codes.FailedPrecondition, "staging_target_path does not match the capability")
		}
		if err := p.checkAttached(st, v, r.PublishContext); err != nil {
			return err
		}
		if mounted, err := p.backend.mounted(target); mounted || err != nil {
			return err
		}
		if mounted, _ := p.backend.mounted(v.SoleTarget); mounted {
			return status.Errorf(codes.FailedPrecondition, "volume %s already has its single writer", v.ID)
		}
		if r.VolumeCapability.AccessMode.Mode == spec.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER {
			v.SoleTarget = target
		}
		v.Group = r.VolumeCapability.GetMount().VolumeMountGroup
		if err := os.Mkdir(target, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
			return st.misuse(codes.InvalidArgument, "cannot create the target of volume %s: %v", v.ID, err)
		}
		if r.StagingTargetPath == "" {
			return p.backend.mount(v, target)
		}
		// Like most plugins, it does not check that the volume is staged.
		return p.backend.bind(p.backend.resolve(r.StagingTargetPath), target, r.Readonly)
	})
}

// NodeUnpublishVolume implements spec.NodeServer.
func (p *plugin) NodeUnpublishVolume(_ context.Context,
	r *spec.NodeUnpublishVolumeRequest) (*spec.NodeUnpublishVolumeResponse, error) {
	if r.TargetPath == "" {
		return nil, invalid("target_path")
	}
	target := p.backend.resolve(r.TargetPath)
	return &spec.NodeUnpublishVolumeResponse{}, p.withVolume(r.VolumeId, func(*State, *Volume) error {
		if err := p.backend.unmount(target); err != nil {
			return err
		}
		if err := os.Remove(target); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	})
}

// NodeUnstageVolume implements spec.NodeServer.
func (p *plugin) NodeUnstageVolume(_ context.Context,
	r *spec.NodeUnstageVolumeRequest) (*spec.NodeUnstageVolumeResponse, error) {
	if r.StagingTargetPath == "" {
		return nil, invalid("staging_target_path")
	}
	return &spec.NodeUnstageVolumeResponse{}, p.withVolume(r.VolumeId, func(st *State, v *Volume) error {
		err := p.backend.unmount(p.backend.resolve(r.StagingTargetPath))
		if errors.Is(err, errPublished) {
			return st.misuse(codes.FailedPrecondition, "volume %s is unstaged while it is published", v.ID)
		}
		return err
	})
}

// NodeExpandVolume implements spec.NodeServer.
func (p *plugin) NodeExpandVolume(_ context.Context,
	r *spec.NodeExpandVolumeRequest) (*spec.NodeExpandVolumeResponse, error) {
	if r.VolumePath == "" {
		return nil, invalid("volume_path")
	}
	var resp spec.NodeExpandVolumeResponse
	path := p.backend.resolve(r.VolumePath)
	return &resp, p.withVolume(r.VolumeId, func(st *State, v *Volume) error {
		if mounted, err := p.backend.mounted(path); err != nil || !mounted {
			return st.misuse(codes.NotFound, "volume %s is expanded where it is not mounted", v.ID)
		}
		if err := p.backend.growFS(v); err != nil {
			return err
		}
		v.FSBytes, resp.CapacityBytes = v.Bytes, v.Bytes
		return nil
	})
}

// NodeGetVolumeStats implements spec.NodeServer.
func (p *plugin) NodeGetVolumeStats(_ context.Context,
	r *spec.NodeGetVolumeStatsRequest) (*spec.NodeGetVolumeStatsResponse, error) {
	var resp spec.NodeGetVolumeStatsResponse
	return &resp, p.withVolume(r.VolumeId, func(st *State, v *Volume) error {
		if mounted, err := p.backend.mounted(p.backend.resolve(r.VolumePath)); err != nil || !mounted {
			return st.misuse(codes.NotFound, "volume %s is measured where it is not mounted", v.ID)
		}
		resp.Usage = []*spec.VolumeUsage{{Unit: spec.VolumeUsage_BYTES, Total: 100, Used: int64(len(v.Data))}}
		return nil
	})
}
