package csi

import (
	"cmp"
	"context"
	"errors"
	"slices"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Capabilities of a plugin, its Controller service or its Node service, named as in the specification.
const (
	CapControllerService = "CONTROLLER_SERVICE"
	CapTopology          = "VOLUME_ACCESSIBILITY_CONSTRAINTS"
	CapOnlineExpansion   = "ONLINE"

	CapCreateDelete    = "CREATE_DELETE_VOLUME"
	CapPublish         = "PUBLISH_UNPUBLISH_VOLUME"
	CapPublishReadOnly = "PUBLISH_READONLY"
	CapSnapshot        = "CREATE_DELETE_SNAPSHOT"
	CapListSnapshots   = "LIST_SNAPSHOTS"
	CapClone           = "CLONE_VOLUME"

	CapStage      = "STAGE_UNSTAGE_VOLUME"
	CapStats      = "GET_VOLUME_STATS"
	CapHealth     = "GET_VOLUME_HEALTH"
	CapMountGroup = "VOLUME_MOUNT_GROUP"

	CapExpand                = "EXPAND_VOLUME"
	CapSingleNodeMultiWriter = "SINGLE_NODE_MULTI_WRITER"
)

// Capabilities is a sorted list of capability names.
type Capabilities []string

// Has reports whether name is in the list.
func (c Capabilities) Has(name string) bool { return slices.Contains(c, name) }

// with adds a capability, unless this version of the specification does not define it.
func (c Capabilities) with(e protoreflect.Enum) Capabilities {
	value := e.Descriptor().Values().ByNumber(e.Number())
	if value == nil || e.Number() == 0 {
		return c
	}
	if i, found := slices.BinarySearch(c, string(value.Name())); !found {
		return slices.Insert(c, i, string(value.Name()))
	}
	return c
}

// Info describes a running plugin.
type Info struct {
	Name, Version            string
	Plugin, Controller, Node Capabilities

	NodeID     string // the plugin's ID of this node
	MaxVolumes int64  // 0 means unlimited
	Topology   Topology
}

// ErrNotReady is returned by Probe for a plugin that is still initializing.
var ErrNotReady = errors.New("the plugin is still initializing")

// Probe returns an error unless the plugin is healthy and ready.
func Probe(ctx context.Context, t Transport) error {
	var resp spec.ProbeResponse
	if err := t.call(ctx, queryTimeout, spec.Identity_Probe_FullMethodName, &spec.ProbeRequest{}, &resp); err != nil {
		return err
	}
	if resp.Ready != nil && !resp.Ready.Value {
		return ErrNotReady
	}
	return nil
}

// Describe queries a plugin's identity, and its Controller and Node services if requested.
func Describe(ctx context.Context, t Transport, controller, node bool) (Info, error) {
	var resp spec.GetPluginInfoResponse
	err := t.call(ctx, queryTimeout, spec.Identity_GetPluginInfo_FullMethodName, &spec.GetPluginInfoRequest{}, &resp)
	if err != nil {
		return Info{}, err
	}
	info := Info{Name: sanitize(resp.Name, nil), Version: sanitize(resp.VendorVersion, nil)}
	if info.Plugin, err = pluginCapabilities(ctx, t); err != nil {
		return Info{}, err
	}
	if controller && info.Plugin.Has(CapControllerService) {
		if info.Controller, err = controllerCapabilities(ctx, t); err != nil {
			return Info{}, err
		}
	}
	if node {
		if err := describeNode(ctx, t, &info); err != nil {
			return Info{}, err
		}
	}
	return info, nil
}

func pluginCapabilities(ctx context.Context, t Transport) (caps Capabilities, err error) {
	var resp spec.GetPluginCapabilitiesResponse
	err = t.call(ctx, queryTimeout, spec.Identity_GetPluginCapabilities_FullMethodName,
		&spec.GetPluginCapabilitiesRequest{}, &resp)
	for _, c := range resp.Capabilities {
		caps = caps.with(c.GetService().GetType()).with(c.GetVolumeExpansion().GetType())
	}
	return caps, err
}

func controllerCapabilities(ctx context.Context, t Transport) (caps Capabilities, err error) {
	var resp spec.ControllerGetCapabilitiesResponse
	err = t.call(ctx, queryTimeout, spec.Controller_ControllerGetCapabilities_FullMethodName,
		&spec.ControllerGetCapabilitiesRequest{}, &resp)
	for _, c := range resp.Capabilities {
		caps = caps.with(c.GetRpc().GetType())
	}
	return caps, err
}

func describeNode(ctx context.Context, t Transport, info *Info) error {
	var caps spec.NodeGetCapabilitiesResponse
	err := t.call(ctx, queryTimeout, spec.Node_NodeGetCapabilities_FullMethodName, &spec.NodeGetCapabilitiesRequest{},
		&caps)
	if err != nil {
		return err
	}
	for _, c := range caps.Capabilities {
		info.Node = info.Node.with(c.GetRpc().GetType())
	}
	var resp spec.NodeGetInfoResponse
	err = t.call(ctx, queryTimeout, spec.Node_NodeGetInfo_FullMethodName, &spec.NodeGetInfoRequest{}, &resp)
	if Code(err) == codes.Unimplemented && !info.Controller.Has(CapPublish) {
		return nil // the call is required only of plugins that attach volumes
	}
	if err != nil {
		return err
	}
	info.NodeID, info.MaxVolumes = resp.NodeId, max(0, resp.MaxVolumesPerNode)
	if segments := resp.AccessibleTopology.GetSegments(); len(segments) > 0 {
		info.Topology = segments
	}
	if info.NodeID != "" || info.Controller.Has(CapPublish) {
		err = checkID("NodeGetInfo", info.NodeID)
	}
	return cmp.Or(err, checkMaps("NodeGetInfo", info.Topology))
}
