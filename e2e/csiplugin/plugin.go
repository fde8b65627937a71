package csiplugin

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/drover-io/drover/volumes/csi"
)

// Name is the plugin's name for itself.
const Name = "test.csi.drover.io"

// Config configures an instance of the plugin. The package documentation describes the fields.
type Config struct {
	Mode, NodeID, Zone, Password string
	MaxVolumes                   int64
	Without                      []string
	FUSE, Local, Extras          bool
}

// ConfigFrom reads the configuration from the environment.
func ConfigFrom(getenv func(string) string) Config {
	limit, _ := strconv.ParseInt(getenv("CSI_MAX_VOLUMES"), 10, 64) // unset means no limit
	return Config{
		Mode: getenv("CSI_MODE"), NodeID: getenv("CSI_NODE_ID"), Zone: getenv("CSI_ZONE"),
		Password: getenv("CSI_PASSWORD"), MaxVolumes: limit, Without: strings.Split(getenv("CSI_WITHOUT"), ","),
		FUSE: getenv("CSI_FUSE") != "", Local: getenv("CSI_LOCAL") != "", Extras: getenv("CSI_EXTRAS") != "",
	}
}

// backend holds the data of volumes and mounts them. It is called with the state locked.
type backend interface {
	create(v, source *Volume) error // source may be nil
	grow(v *Volume) error
	remove(v *Volume) error
	fence(v *Volume) error // makes writes through existing mounts fail

	mount(v *Volume, path string) error
	bind(source, target string, readOnly bool) error
	unmount(path string) error
	mounted(path string) (bool, error)
	growFS(v *Volume) error
	// resolve returns the path in this process of a path in a request.
	resolve(path string) string
}

// plugin is one running instance.
type plugin struct {
	spec.UnimplementedIdentityServer
	spec.UnimplementedControllerServer
	spec.UnimplementedNodeServer

	cfg     Config
	storage *Storage
	backend backend
	busy    sync.Map        // the volumes that have a call in progress
	exited  <-chan struct{} // may be nil
}

func (p *plugin) has(capability string) bool { return !slices.Contains(p.cfg.Without, capability) }

func (p *plugin) services() []*grpc.ServiceDesc {
	list := []*grpc.ServiceDesc{&spec.Identity_ServiceDesc}
	if p.cfg.Mode != "node" && p.has(csi.CapControllerService) {
		list = append(list, &spec.Controller_ServiceDesc)
	}
	if p.cfg.Mode != "controller" {
		list = append(list, &spec.Node_ServiceDesc)
	}
	return list
}

// Serve runs the plugin for a storage system on disk until the listener is closed.
func Serve(l net.Listener, s *Storage, cfg Config) error {
	p := &plugin{cfg: cfg, storage: s, backend: disk{s}}
	server := grpc.NewServer(grpc.UnaryInterceptor(p.intercept))
	defer server.Stop()
	for _, service := range p.services() {
		server.RegisterService(service, p)
	}
	return server.Serve(l)
}

// intercept applies faults, and checks and records a call.
func (p *plugin) intercept(ctx context.Context, req any, info *grpc.UnaryServerInfo,
	handler grpc.UnaryHandler) (resp any, err error) {
	call := Call{Method: path.Base(info.FullMethod), Node: p.cfg.NodeID}
	if r, ok := req.(interface{ GetVolumeId() string }); ok {
		call.Volume = r.GetVolumeId()
	} else if r, ok := req.(interface{ GetName() string }); ok {
		call.Volume = r.GetName()
	}
	if call.Volume != "" {
		defer func() {
			call.Code = status.Code(err)
			err = cmp.Or(err, p.storage.update(func(st *State) error {
				st.Calls = append(st.Calls[max(0, len(st.Calls)-maxCalls):], call)
				return nil
			}))
		}()
		if _, busy := p.busy.LoadOrStore(call.Volume, true); busy {
			return nil, status.Errorf(codes.Aborted, "another call for %s is in progress", call.Volume)
		}
		defer p.busy.Delete(call.Volume)
	}
	if r, ok := req.(interface{ GetSecrets() map[string]string }); ok && p.cfg.Password != "" {
		if got := r.GetSecrets()["password"]; got != p.cfg.Password {
			return nil, status.Errorf(codes.Unauthenticated, "wrong password %q", got)
		}
	}
	return p.withFault(call.Method, func() (any, error) { return handler(ctx, req) })
}

func (p *plugin) withFault(method string, handle func() (any, error)) (any, error) {
	var f Fault
	if err := p.storage.update(func(st *State) error {
		f = st.takeFault(method, p.cfg.NodeID)
		return nil
	}); err != nil {
		return nil, err
	}
	if f.Delay > 0 {
		select {
		case <-time.After(f.Delay):
		case <-p.exited:
			return nil, status.Error(codes.Unavailable, "the plugin has exited")
		}
	}
	if f.Skip {
		return &emptypb.Empty{}, nil // encoded like any empty response
	}
	if f.Code == codes.OK {
		return handle()
	}
	if f.After {
		if _, err := handle(); err != nil {
			return nil, err
		}
	}
	return nil, status.Error(f.Code, "injected fault")
}

// misuse records a call that the specification does not allow, and returns its error.
func (st *State) misuse(code codes.Code, format string, args ...any) error {
	st.Misuse = append(st.Misuse, fmt.Sprintf(format, args...))
	return status.Errorf(code, format, args...)
}

func invalid(what string) error { return status.Errorf(codes.InvalidArgument, "%s is required", what) }

func (p *plugin) finds(v *Volume) bool { return v != nil && (!p.cfg.Local || v.Zone == p.cfg.Zone) }

// withVolume runs f for an existing volume, with the state locked.
func (p *plugin) withVolume(id string, f func(*State, *Volume) error) error {
	if id == "" {
		return invalid("volume_id")
	}
	return p.storage.update(func(st *State) error {
		if !p.finds(st.Volumes[id]) {
			return status.Errorf(codes.NotFound, "volume %s does not exist", id)
		}
		return f(st, st.Volumes[id])
	})
}

// GetPluginInfo implements spec.IdentityServer.
func (p *plugin) GetPluginInfo(context.Context, *spec.GetPluginInfoRequest) (*spec.GetPluginInfoResponse, error) {
	return &spec.GetPluginInfoResponse{Name: Name, VendorVersion: "1.0.0"}, nil
}

// Probe implements spec.IdentityServer.
func (p *plugin) Probe(context.Context, *spec.ProbeRequest) (*spec.ProbeResponse, error) {
	return &spec.ProbeResponse{Ready: wrapperspb.Bool(true)}, nil
}

// GetPluginCapabilities implements spec.IdentityServer.
func (p *plugin) GetPluginCapabilities(context.Context,
	*spec.GetPluginCapabilitiesRequest) (*spec.GetPluginCapabilitiesResponse, error) {
	expansion := spec.PluginCapability_VolumeExpansion_OFFLINE
	if p.has(csi.CapOnlineExpansion) {
		expansion = spec.PluginCapability_VolumeExpansion_ONLINE
	}
	list := []*spec.PluginCapability{{Type: &spec.PluginCapability_VolumeExpansion_{
		VolumeExpansion: &spec.PluginCapability_VolumeExpansion{Type: expansion}}}}
	add := func(t spec.PluginCapability_Service_Type) {
		list = append(list, &spec.PluginCapability{
			Type: &spec.PluginCapability_Service_{Service: &spec.PluginCapability_Service{Type: t}}})
	}
	if p.has(csi.CapControllerService) {
		add(spec.PluginCapability_Service_CONTROLLER_SERVICE)
	}
	if p.cfg.Zone != "" {
		add(spec.PluginCapability_Service_VOLUME_ACCESSIBILITY_CONSTRAINTS)
	}
	return &spec.GetPluginCapabilitiesResponse{Capabilities: list}, nil
}

// attaches reports whether volumes must be attached before they are mounted.
func (p *plugin) attaches() bool { return p.has(csi.CapControllerService) && p.has(csi.CapPublish) }

// checkCapabilities returns an error unless the plugin supports all of a non-empty list.
func (p *plugin) checkCapabilities(list ...*spec.VolumeCapability) error {
	if len(list) == 0 {
		return invalid("volume_capabilities")
	}
	for _, c := range list {
		mode := c.GetAccessMode().GetMode()
		switch {
		case c.GetMount() == nil || mode == spec.VolumeCapability_AccessMode_UNKNOWN:
			return invalid("a volume capability with mount access and an access mode")
		case !slices.Contains([]string{"", "ext4", "xfs"}, c.GetMount().FsType):
			return status.Errorf(codes.InvalidArgument, "file system %q is not supported", c.GetMount().FsType)
		case mode >= spec.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER &&
			!p.has(csi.CapSingleNodeMultiWriter):
			return status.Errorf(codes.InvalidArgument, "access mode %s is not supported", mode)
		}
	}
	return nil
}
