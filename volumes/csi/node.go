package csi

import (
	"context"
	"strconv"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
)

// Node calls a plugin's Node service. All paths are as the plugin sees them.
type Node struct {
	Transport    Transport
	Capabilities Capabilities // Info.Node
}

// Mount describes how a volume is used on a node.
type Mount struct {
	Volume
	AccessMode     string // as in a job file
	ReadOnly       bool
	PublishContext map[string]string // as returned by Controller.PublishVolume
	StagingPath    string            // "" unless the plugin has CapStage
	TargetPath     string
	GID            int // the group that gets access to the files; 0 means none
}

// mountCapability returns the capability with which a volume is staged and published.
func (n Node) mountCapability(method string, m Mount) (*spec.VolumeCapability, error) {
	c, err := m.capability(method, m.AccessMode, n.Capabilities)
	if err != nil || m.GID == 0 {
		return c, err
	}
	if !n.Capabilities.Has(CapMountGroup) {
		return nil, newError(method, codes.InvalidArgument,
			"the plugin does not have the capability %s; remove the volume's gid", CapMountGroup)
	}
	c.GetMount().VolumeMountGroup = strconv.Itoa(m.GID)
	return c, nil
}

// Stage prepares a volume for all its users on the node. The staging directory must exist.
func (n Node) Stage(ctx context.Context, m Mount) error {
	capability, err := n.mountCapability("NodeStageVolume", m)
	if err != nil {
		return err
	}
	return n.Transport.call(ctx, CallTimeout, spec.Node_NodeStageVolume_FullMethodName, &spec.NodeStageVolumeRequest{
		VolumeId: m.ID, PublishContext: m.PublishContext, StagingTargetPath: m.StagingPath,
		VolumeCapability: capability, Secrets: m.Secrets, VolumeContext: m.Context,
	}, &spec.NodeStageVolumeResponse{}, m.sensitive()...)
}

// Publish mounts a volume at the target path, whose parent must exist.
func (n Node) Publish(ctx context.Context, m Mount) error {
	capability, err := n.mountCapability("NodePublishVolume", m)
	if err != nil {
		return err
	}
	return n.Transport.call(ctx, CallTimeout, spec.Node_NodePublishVolume_FullMethodName,
		&spec.NodePublishVolumeRequest{
			VolumeId: m.ID, PublishContext: m.PublishContext, StagingTargetPath: m.StagingPath,
			TargetPath: m.TargetPath, VolumeCapability: capability, Readonly: m.ReadOnly || readerOnly(m.AccessMode),
			Secrets: m.Secrets, VolumeContext: m.Context,
		}, &spec.NodePublishVolumeResponse{}, m.sensitive()...)
}

// Expand grows the file system of a published volume to at least the given size.
func (n Node) Expand(ctx context.Context, m Mount, bytes int64) error {
	capability, err := m.capability("NodeExpandVolume", m.AccessMode, n.Capabilities)
	if err != nil {
		return err
	}
	return n.Transport.call(ctx, CallTimeout, spec.Node_NodeExpandVolume_FullMethodName, &spec.NodeExpandVolumeRequest{
		VolumeId: m.ID, VolumePath: m.TargetPath, CapacityRange: capacityRange(bytes, 0),
		StagingTargetPath: m.StagingPath, VolumeCapability: capability, Secrets: m.Secrets,
	}, &spec.NodeExpandVolumeResponse{}, m.sensitive()...)
}

// Unpublish undoes Publish.
func (n Node) Unpublish(ctx context.Context, volumeID, targetPath string) error {
	return n.Transport.call(ctx, CallTimeout, spec.Node_NodeUnpublishVolume_FullMethodName,
		&spec.NodeUnpublishVolumeRequest{VolumeId: volumeID, TargetPath: targetPath},
		&spec.NodeUnpublishVolumeResponse{})
}

// Unstage undoes Stage. The volume must not be published anywhere on the node.
func (n Node) Unstage(ctx context.Context, volumeID, stagingPath string) error {
	return n.Transport.call(ctx, CallTimeout, spec.Node_NodeUnstageVolume_FullMethodName,
		&spec.NodeUnstageVolumeRequest{VolumeId: volumeID, StagingTargetPath: stagingPath},
		&spec.NodeUnstageVolumeResponse{})
}
