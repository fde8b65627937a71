package csinode

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/e2e/csiplugin"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
	"github.com/drover-io/drover/volumes/csi"
)

// testNode is a runner and a manager on a simulated machine, with the servers' side of one volume.
type testNode struct {
	conditions condition.Set

	t       *testing.T
	dir     string
	boot    int
	storage *csiplugin.Storage
	host    *csiplugin.Machine
	machine *fake.Machine
	orders  runtime.Orders

	m      *Manager
	runner *runtime.Runner
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu    sync.Mutex
	claim Claim

	released atomic.Bool // the servers have released the volume
	busy     atomic.Bool // the node itself cannot unmount anything
}

type busyHost struct {
	csi.Host
	busy *atomic.Bool
}

func (h busyHost) Unmount(ctx context.Context, path string) error {
	if h.busy.Load() {
		return syscall.EBUSY
	}
	return h.Host.Unmount(ctx, path)
}

const (
	volumeKey = "default/db"
	password  = "opensesame"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// runNode runs f on a node with the plugin allocation "p1" and an attached volume.
func runNode(t *testing.T, env map[string]string, f func(*testNode)) {
	dir := t.TempDir()
	simtime.Test(t, func(t *testing.T) {
		n := &testNode{t: t, dir: dir, storage: csiplugin.NewMemory(), machine: fake.NewMachine()}
		n.host = n.storage.NewMachine("n1")
		n.machine.LaunchPlugins(func(spec runtime.TaskSpec) (fake.Program, error) {
			paths := map[string]string{}
			for _, v := range spec.Volumes {
				paths[v.Destination] = v.Source
			}
			cfg := csiplugin.ConfigFrom(func(name string) string { return spec.Env[name] })
			cfg.Password = password
			return n.host.Start(cfg, paths["/csi"], paths), nil
		})
		n.start()
		defer n.host.Reboot()
		defer n.stop()
		n.runPlugin("p1", "default", env)
		n.attachVolume()
		f(n)
		if misuse := n.state().Misuse; misuse != nil {
			t.Errorf("the plugin was misused: %q", misuse)
		}
	})
}

func (n *testNode) attachVolume() {
	const mode = "multi-node-multi-writer"
	ctx, c := n.t.Context(), csi.Controller{Transport: n.m.Controller("p1", "disk")}
	v := csi.Volume{Secrets: map[string]string{"password": password}}
	v.ID = must(c.CreateVolume(ctx, csi.CreateRequest{Volume: v, Name: "db", AccessModes: []string{mode}})).ID
	n.setClaim(Claim{Mount: &state.CSIMount{
		PluginID: "disk", PluginNamespace: "default", UID: "uid", ExternalID: v.ID, AccessMode: mode,
		Secrets:        v.Secrets,
		PublishContext: must(c.PublishVolume(ctx, v, "n1", mode)),
	}})
}

func (n *testNode) setClaim(c Claim) (before Claim) {
	n.mu.Lock()
	defer n.mu.Unlock()
	before, n.claim = n.claim, c
	return before
}

// start starts the agent and repeats the orders.
func (n *testNode) start() {
	ctx, cancel := context.WithCancel(n.t.Context())
	log := hclog.New(&hclog.LoggerOptions{Output: n.t.Output(), Level: hclog.Error})
	n.cancel = cancel
	n.m = must(Open(Config{
		Dir: filepath.Join(n.dir, "csi"), BootID: fmt.Sprint(n.boot), Changed: func() {}, Logger: log,
		Host:     busyHost{n.host, &n.busy},
		Released: func(context.Context, runtime.VolumeUse) bool { return n.released.Load() },
		Claim: func(context.Context, runtime.VolumeUse) (Claim, error) {
			n.mu.Lock()
			defer n.mu.Unlock()
			return n.claim, nil
		},
	}))
	cfg := runtime.DefaultConfig()
	cfg.NodeID, cfg.Dir, cfg.BootID = "n1", n.dir, fmt.Sprint(n.boot)
	cfg.NoSync, cfg.Logger, cfg.Plugins = true, log, n.m
	cfg.Drivers = map[string]runtime.Driver{"fake": fake.New(n.machine)}
	cfg.VolumeBackends = map[string]runtime.VolumeBackend{state.VolumeTypeCSI: n.m}
	n.runner = must(runtime.Open(cfg))
	n.m.Attach(ctx, n.runner)
	n.wg.Go(func() { _ = n.runner.Run(ctx) })
	n.wg.Go(func() { _ = n.m.Run(condition.NewContext(ctx, &n.conditions)) })
	n.runner.Obey(n.orders)
}

func (n *testNode) stop() {
	n.cancel()
	n.wg.Wait()
}

func (n *testNode) powerOff() {
	n.stop()
	n.machine.Reboot()
	n.host.Reboot()
	n.boot++
}

func (n *testNode) run(id, namespace string, g state.TaskGroup) {
	g.Name = "g"
	g.Tasks[0].Name, g.Tasks[0].Driver, g.Tasks[0].KillTimeout = "t", "fake", 20*time.Second
	g.Tasks[0].RestartPolicy = state.RestartPolicy{Attempts: 9, Interval: time.Hour, Delay: time.Second, Mode: "fail"}
	n.orders.Run = append(n.orders.Run, runtime.Assigned{
		Alloc: &state.Alloc{ID: id, AllocNode: &state.AllocNode{NodeID: "n1"},
			AllocGroup: &state.AllocGroup{Namespace: namespace, JobID: id, TaskGroup: "g"}},
		Job: &state.Job{ID: id, Namespace: namespace, Type: "service", TaskGroups: []state.TaskGroup{g}},
		Volumes: &state.VolumeScope{Keys: map[string]string{"db": volumeKey},
			Types: map[string]string{volumeKey: "csi"}},
	})
	n.runner.Obey(n.orders)
	time.Sleep(time.Second)
}

func (n *testNode) runPlugin(id, namespace string, env map[string]string) {
	n.run(id, namespace, state.TaskGroup{Tasks: []state.Task{{Env: env, CSIPlugin: &state.CSIPluginConfig{
		ID: "disk", Type: state.CSIPluginMonolith, MountDir: "/csi", StagePublishBaseDir: "/local/" + id,
		HealthTimeout: 30 * time.Second,
	}}}})
}

// runConsumer runs an allocation that mounts the volume and takes five seconds to stop.
func (n *testNode) runConsumer(id string) {
	n.run(id, "default", state.TaskGroup{
		Volumes: map[string]state.VolumeRequest{"v": {Name: "v", Type: "csi", Source: "db",
			AccessMode:   "multi-node-multi-writer",
			MountOptions: &state.CSIMountOptions{MountFlags: []string{"p=" + password}}}},
		Tasks: []state.Task{{Config: map[string]any{"kill_after": "5s"},
			VolumeMounts: []state.VolumeMount{{Volume: "v", Destination: "/data"}}}},
	})
}

func (n *testNode) stopAllocs(ids ...string) {
	n.orders.Stop = append(n.orders.Stop, ids...)
	n.runner.Obey(n.orders)
}

func task(alloc string) runtime.TaskID { return runtime.TaskID{AllocID: alloc, Task: "t"} }

// path returns where the volume that an allocation's task has is mounted on the node.
func (n *testNode) path(alloc string) string {
	n.t.Helper()
	spec, ok := n.machine.Spec(task(alloc))
	if !ok {
		n.t.Fatalf("%s has no task:\n%s", alloc, n.describe(alloc))
	}
	return spec.Volumes[0].Source
}

func (n *testNode) state() *csiplugin.State { return must(n.storage.State()) }

func (n *testNode) inject(faults ...csiplugin.Fault) { must(0, n.storage.Inject(faults...)) }

// describe returns the status, description and events of an allocation.
func (n *testNode) describe(alloc string) string {
	_, reports := n.runner.TakeReport()
	for _, r := range reports {
		if r.ID == alloc {
			text := "status " + r.Status + ": " + r.Description
			for _, e := range r.Tasks["t"].Events {
				text += "\n" + e.Message
			}
			return text
		}
	}
	return "unknown allocation"
}

// await waits until the description of an allocation contains all of parts.
func (n *testNode) await(alloc string, parts ...string) {
	n.t.Helper()
	for _, part := range parts {
		for start := time.Now(); !strings.Contains(n.describe(alloc), part); time.Sleep(500 * time.Millisecond) {
			if time.Since(start) > 10*time.Minute {
				n.t.Fatalf("%s lacks %q:\n%s", alloc, part, n.describe(alloc))
			}
		}
	}
}

func (n *testNode) wantStarts(alloc string, want int) {
	n.t.Helper()
	if got := n.machine.Starts(task(alloc)); got != want {
		n.t.Errorf("%s has started %d times, want %d:\n%s", alloc, got, want, n.describe(alloc))
	}
}

func (n *testNode) wantData(alloc, want string) {
	n.t.Helper()
	if got, err := n.host.Read(n.path(alloc)); got != want || err != nil {
		n.t.Errorf("%s reads %q, %v; want %q", alloc, got, err, want)
	}
}

// wantCalls checks the successful node calls so far, without their common prefix and suffix.
func (n *testNode) wantCalls(want string) {
	n.t.Helper()
	var got []string
	for _, c := range n.state().Calls {
		if name, ok := strings.CutPrefix(c.Method, "Node"); ok && c.Code == 0 {
			got = append(got, strings.TrimSuffix(name, "Volume"))
		}
	}
	if strings.Join(got, " ") != want {
		n.t.Errorf("calls: %s\nwant:  %s", strings.Join(got, " "), want)
	}
}

// wantReleased checks that no mount, record or directory of the volume remains.
func (n *testNode) wantReleased() {
	n.t.Helper()
	if mounts, uses := must(n.host.Mounts("")), n.m.Uses(); len(mounts)+len(uses) > 0 {
		n.t.Errorf("left behind: %v, %v", mounts, uses)
	}
	must(0, filepath.WalkDir(n.m.cfg.Dir, func(path string, _ fs.DirEntry, err error) error {
		if strings.Contains(path, "default_db") || strings.Contains(path, "per-alloc/") {
			n.t.Errorf("left behind: %s", path)
		}
		return err
	}))
}
