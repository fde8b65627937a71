package csi_test

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/drover-io/drover/e2e/csiplugin"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/volumes/csi"
)

func start(cfg csiplugin.Config) (*csiplugin.Storage, csi.Transport) {
	storage := csiplugin.NewMemory()
	machine := storage.NewMachine("n1")
	machine.Start(cfg, "/csi", nil)
	return storage, machine.Connect("/csi")
}

// replace answers one method instead of the plugin.
func replace(t csi.Transport, method string, handle func(request []byte) (proto.Message, error)) csi.Transport {
	return func(ctx context.Context, m string, request []byte) ([]byte, error) {
		if filepath.Base(m) != method {
			return t(ctx, m, request)
		}
		resp, err := handle(request)
		if err != nil {
			return nil, err
		}
		return proto.Marshal(resp)
	}
}

func answer(t csi.Transport, method string, resp proto.Message, err error) csi.Transport {
	return replace(t, method, func([]byte) (proto.Message, error) { return resp, err })
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

const writer = "single-node-writer"

func TestVolumeLifecycle(t *testing.T) {
	storage, plugin := start(csiplugin.Config{Zone: "a", MaxVolumes: 7, Password: "opensesame"})
	ctx, c := t.Context(), csi.Controller{Transport: plugin}
	info := must(csi.Describe(ctx, plugin, true, true))
	if info.NodeID != "n1" || info.MaxVolumes != 7 || info.Topology["zone"] != "a" || !info.Node.Has(csi.CapStage) ||
		!slices.Equal(info.Plugin, []string{csi.CapControllerService, csi.CapOnlineExpansion, csi.CapTopology}) {
		t.Fatalf("info = %+v", info)
	}
	v := csi.Volume{Secrets: map[string]string{"password": "opensesame"}}
	req := csi.CreateRequest{Volume: v, Name: "db", AccessModes: []string{writer}, MinBytes: 20 << 20,
		Required: []csi.Topology{{"zone": "a"}}}
	created := must(c.CreateVolume(ctx, req))
	if again := must(c.CreateVolume(ctx, req)); again.ID != created.ID || created.Bytes != 20<<20 ||
		created.Topologies[0]["zone"] != "a" {
		t.Fatalf("created %+v, then %+v", created, again)
	}
	v.ID, v.Context = created.ID, created.Context
	if got := must(c.PublishVolume(ctx, v, "n1", writer)); got["token"] != "n1/1" {
		t.Errorf("publish context = %v", got)
	}
	if got := must(c.ExpandVolume(ctx, v, writer, 30<<20, 0)); got != (csi.Expanded{Bytes: 30 << 20,
		NodeRequired: true}) {
		t.Errorf("expanded = %+v", got)
	}
	first, second := must(c.CreateSnapshot(ctx, v, "first")), must(c.CreateSnapshot(ctx, v, "second"))
	page, token, err := c.ListSnapshots(ctx, v, "", 1)
	rest, end, err2 := c.ListSnapshots(ctx, v, token, 1)
	if err != nil || err2 != nil || len(page) != 1 || len(rest) != 1 || page[0].ID == rest[0].ID || end != "" {
		t.Fatalf("pages %v and %v, %q, %v, %v", page, rest, end, err, err2)
	}
	req.Name, req.SnapshotID = "restored", first.ID
	restored := must(c.CreateVolume(ctx, req))
	if err := errors.Join(c.ValidateVolume(ctx, v, []string{writer}), c.UnpublishVolume(ctx, v, "n1"),
		c.DeleteSnapshot(ctx, second.ID, v.Secrets), c.DeleteVolume(ctx, v), c.DeleteVolume(ctx, v)); err != nil {
		t.Fatal(err)
	}
	st := must(storage.State())
	if len(st.Volumes) != 1 || st.Volumes[restored.ID].Source != first.ID || len(st.Snapshots) != 1 ||
		st.Misuse != nil {
		t.Errorf("state = %+v", st)
	}
}

func TestAccessModes(t *testing.T) {
	for _, tc := range []struct {
		mode, without, want string
		readOnly            bool
	}{
		{writer, "", "SINGLE_NODE_WRITER", false},
		{"single-node-single-writer", "", "SINGLE_NODE_SINGLE_WRITER", false},
		{"single-node-multi-writer", "", "SINGLE_NODE_MULTI_WRITER", false},
		{"single-node-single-writer", csi.CapSingleNodeMultiWriter, "SINGLE_NODE_WRITER", false},
		{"single-node-multi-writer", csi.CapSingleNodeMultiWriter, "SINGLE_NODE_WRITER", false},
		{"single-node-reader-only", "", "SINGLE_NODE_READER_ONLY", true},
		{"multi-node-reader-only", csi.CapPublishReadOnly, "MULTI_NODE_READER_ONLY", false},
		{"multi-node-single-writer", "", "MULTI_NODE_SINGLE_WRITER", false},
		{"multi-node-multi-writer", "", "MULTI_NODE_MULTI_WRITER", false},
	} {
		_, plugin := start(csiplugin.Config{Without: []string{tc.without}})
		var got spec.ControllerPublishVolumeRequest
		c := csi.Controller{Transport: replace(plugin, "ControllerPublishVolume",
			func(b []byte) (proto.Message, error) {
				return &spec.ControllerPublishVolumeResponse{}, proto.Unmarshal(b, &got)
			})}
		must(c.PublishVolume(t.Context(), csi.Volume{ID: "v"}, "n1", tc.mode))
		if mode := got.VolumeCapability.AccessMode.Mode.String(); mode != tc.want || got.Readonly != tc.readOnly {
			t.Errorf("%+v: got %s, readonly %t", tc, mode, got.Readonly)
		}
	}
}

func TestRequestsThatAreNotSent(t *testing.T) {
	big := map[string]string{"k": strings.Repeat("x", 4096)}
	for want, change := range map[string]func(*csi.CreateRequest){
		"the name has 129 bytes":      func(r *csi.CreateRequest) { r.Name = strings.Repeat("x", 129) },
		"secrets have 4097 bytes":     func(r *csi.CreateRequest) { r.Secrets = big },
		"parameters have 4097 bytes":  func(r *csi.CreateRequest) { r.Parameters = big },
		"unknown access mode":         func(r *csi.CreateRequest) { r.AccessModes = []string{"rw"} },
		"does not support topologies": func(r *csi.CreateRequest) { r.Preferred = []csi.Topology{{"zone": "a"}} },
		"capability CLONE_VOLUME":     func(r *csi.CreateRequest) { r.CloneID = "v" },
	} {
		storage, plugin := start(csiplugin.Config{Without: []string{csi.CapClone}})
		req := csi.CreateRequest{Name: "db", AccessModes: []string{writer}}
		change(&req)
		_, err := csi.Controller{Transport: plugin}.CreateVolume(t.Context(), req)
		if !csi.Permanent(err) || !strings.Contains(err.Error(), want) || len(must(storage.State()).Calls) > 0 {
			t.Errorf("got %v, want a permanent error with %q and no call", err, want)
		}
	}
	_, plugin := start(csiplugin.Config{})
	if err := (csi.Controller{Transport: plugin}).UnpublishVolume(t.Context(), csi.Volume{ID: "v"}, ""); err == nil {
		t.Error("a volume was detached from all nodes")
	}
}

func TestErrors(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		storage, plugin := start(csiplugin.Config{})
		v := csi.Volume{ID: "v", Secrets: map[string]string{"key": "hunter2hunter2"},
			MountFlags: []string{"ro,pass=swordfish"}}
		remove := func(t2 csi.Transport) error { return csi.Controller{Transport: t2}.DeleteVolume(t.Context(), v) }
		leak := status.Error(codes.Internal, "mount -o pass=swordfish\nwith hunter2hunter2"+strings.Repeat(".", 5000))
		err := remove(answer(plugin, "DeleteVolume", nil, leak))
		if got := err.Error(); !strings.HasPrefix(got,
			"DeleteVolume: Internal: mount -o pass=[redacted] with [redacted]") ||
			len(got) > 1100 || csi.Permanent(err) || csi.Uncertain(err) {
			t.Errorf("got %q", got)
		}
		if err := remove(answer(plugin, "DeleteVolume", nil, errors.New("reset"))); !csi.Uncertain(err) {
			t.Errorf("lost connection: %v", err)
		}
		must(0, storage.Inject(csiplugin.Fault{Method: "DeleteVolume", Delay: 3 * time.Minute, Times: 1}))
		for _, want := range []codes.Code{codes.DeadlineExceeded, codes.Aborted} {
			if err := remove(plugin); csi.Code(err) != want || !csi.Uncertain(err) {
				t.Errorf("slow call: got %v, want %s", err, want)
			}
		}
		time.Sleep(2 * time.Minute)
		if err := remove(plugin); err != nil {
			t.Error(err)
		}
	})
}

func TestDescribeUnusualPlugins(t *testing.T) {
	_, plugin := start(csiplugin.Config{Without: []string{csi.CapControllerService}})
	rpc := func(n int) *spec.NodeServiceCapability {
		return &spec.NodeServiceCapability{Type: &spec.NodeServiceCapability_Rpc{
			Rpc: &spec.NodeServiceCapability_RPC{Type: spec.NodeServiceCapability_RPC_Type(n)}}}
	}
	plugin = answer(plugin, "NodeGetCapabilities", &spec.NodeGetCapabilitiesResponse{
		Capabilities: []*spec.NodeServiceCapability{rpc(0), rpc(4), rpc(99), {}, rpc(1), rpc(1)}}, nil)
	plugin = answer(plugin, "NodeGetInfo", nil, status.Error(codes.Unimplemented, ""))
	info, err := csi.Describe(t.Context(), plugin, true, true)
	if err != nil || !slices.Equal(info.Node, []string{csi.CapStage}) || info.Controller != nil {
		t.Errorf("got %+v, %v", info, err)
	}
	for ready, want := range map[*wrapperspb.BoolValue]error{nil: nil, wrapperspb.Bool(false): csi.ErrNotReady} {
		if err := csi.Probe(t.Context(), answer(plugin, "Probe", &spec.ProbeResponse{Ready: ready}, nil)); err != want {
			t.Errorf("ready = %v: got %v, want %v", ready, err, want)
		}
	}
}

func TestRelay(t *testing.T) {
	_, plugin := start(csiplugin.Config{})
	request := must(proto.Marshal(&spec.ControllerPublishVolumeRequest{VolumeId: "v", NodeId: "n1"}))
	method := spec.Controller_ControllerPublishVolume_FullMethodName
	if _, code, _ := csi.Relay(t.Context(), plugin, method, request); codes.Code(code) != codes.InvalidArgument {
		t.Errorf("got code %d, want the plugin's", code)
	}
	_, code, _ := csi.Relay(t.Context(), plugin, spec.Node_NodeUnpublishVolume_FullMethodName, request)
	if codes.Code(code) != codes.Unimplemented {
		t.Errorf("a node call was relayed: code %d", code)
	}
	if got := csi.Subject(method, request); got != "v" {
		t.Errorf("subject = %q", got)
	}
}

func FuzzSubject(f *testing.F) {
	f.Add([]byte("\x0a\x01v"))
	f.Add([]byte("\x0a\xff"))
	f.Fuzz(func(t *testing.T, request []byte) {
		if got := csi.Subject(spec.Controller_DeleteVolume_FullMethodName, request); !strings.Contains(string(request),
			got) {
			t.Errorf("subject %q is not in the request", got)
		}
	})
}

type authorityServer struct {
	spec.UnimplementedIdentityServer
}

func (authorityServer) Probe(ctx context.Context, _ *spec.ProbeRequest) (*spec.ProbeResponse, error) {
	return nil, status.Error(codes.FailedPrecondition, metadata.ValueFromIncomingContext(ctx, ":authority")[0])
}

func TestSocket(t *testing.T) {
	base := t.TempDir()
	short, long := filepath.Join(base, "s"), filepath.Join(base, strings.Repeat("long", 40))
	must(0, os.Mkdir(short, 0o700))
	wantProbe := func(dir, want string) {
		t.Helper()
		if err := csi.Probe(t.Context(), csi.Socket(dir)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	wantProbe(short, "has not created csi.sock")
	l := must(net.Listen("unix", filepath.Join(short, csi.SocketName)))
	server := grpc.NewServer()
	spec.RegisterIdentityServer(server, authorityServer{})
	var wg sync.WaitGroup
	wg.Go(func() { _ = server.Serve(l) })
	must(0, os.Rename(short, long))
	wantProbe(long, "Probe: FailedPrecondition: localhost")
	must(0, os.Symlink(filepath.Join(long, csi.SocketName), filepath.Join(base, csi.SocketName)))
	wantProbe(base, "is not a socket")
	server.Stop()
	wg.Wait()
	wantProbe(long, "not listening")
}
