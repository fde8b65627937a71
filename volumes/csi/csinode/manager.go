package csinode

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/internal/keylock"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/csi"
)

// Config configures a Manager. All fields but Released are required.
type Config struct {
	Dir    string
	BootID string // the kernel's
	Host   csi.Host
	// Claim requests a volume from the servers. It must be idempotent.
	Claim func(context.Context, runtime.VolumeUse) (Claim, error)
	// Changed signals that the result of Plugins has changed. It must not block.
	Changed func()
	Logger  hclog.Logger
	// Released reports whether the servers have confirmed that they do not wait for the plugin to unmount a volume.
	Released func(context.Context, runtime.VolumeUse) bool
}

// Claim is the servers' response to a request for a volume. Exactly one field is set.
type Claim struct {
	Mount   *state.CSIMount
	Waiting string // why the volume is not attached yet
	Refused string // why the allocation will never get the volume
}

// Runner is the part of runtime.Runner that a Manager uses.
type Runner interface {
	Plugins() []runtime.PluginTask
	RestartUnwell(allocID, task, reason string)
	RestartForVolume(use runtime.VolumeUse, reason string)
	VolumeEvent(use runtime.VolumeUse, message string)
}

// Manager supervises a node's plugins and mounts their volumes. Its methods are safe for concurrent use.
type Manager struct {
	cfg    Config
	log    hclog.Logger
	runner Runner
	opened time.Time
	life   context.Context // canceled when Run returns
	stop   context.CancelFunc

	tasksChanged chan struct{} // capacity 1
	checkNow     chan struct{} // capacity 1; the mounts should be checked
	locks        keylock.Set   // by lockKey
	socketsMu    sync.Mutex    // held while socket directories are created or removed
	dirsMu       sync.Mutex    // held while directories for mounts are created or removed

	mu        sync.Mutex
	instances map[runtime.TaskID]*instance
	reported  []state.CSIPluginInfo
	changed   chan struct{}        // closed and replaced when an instance changes
	volumes   map[string]*volume   // by name; the values are not modified
	checking  map[string]bool      // volumes that are being checked
	failures  map[attempt]error    // of the mounts and unmounts that are being retried
	stats     map[string]csi.Stats // by volume name
}

var (
	_ runtime.PluginHost    = (*Manager)(nil)
	_ runtime.VolumeBackend = (*Manager)(nil)
	_ runtime.MountChecker  = (*Manager)(nil)
)

// Open reads the records of mounted volumes. Attach must be called before Run.
func Open(cfg Config) (*Manager, error) {
	parent := filepath.Dir(cfg.Dir)
	err := os.MkdirAll(parent, 0o711)
	if err == nil {
		parent, err = filepath.EvalSymlinks(parent) // mounts are listed by their real paths
	}
	if err != nil {
		return nil, fmt.Errorf("open the directory for CSI plugins: %w", err)
	}
	cfg.Dir = filepath.Join(parent, filepath.Base(cfg.Dir))
	m := &Manager{
		cfg: cfg, log: cfg.Logger, opened: time.Now(),
		tasksChanged: make(chan struct{}, 1), checkNow: make(chan struct{}, 1), changed: make(chan struct{}),
		instances: map[runtime.TaskID]*instance{}, volumes: map[string]*volume{}, checking: map[string]bool{},
		failures: map[attempt]error{}, stats: map[string]csi.Stats{},
	}
	if err := m.load(); err != nil {
		return nil, fmt.Errorf("read the records of CSI volumes: %w", err)
	}
	m.life, m.stop = context.WithCancel(context.Background())
	return m, nil
}

// Attach connects the Manager to the node's runner and probes the running plugins once, so that a restart of the agent
// does not report them as unhealthy.
func (m *Manager) Attach(ctx context.Context, r Runner) {
	m.runner = r
	ctx, cancel := context.WithTimeout(ctx, firstProbeTimeout)
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, in := range m.syncInstances() {
		wg.Go(func() { m.probe(ctx, in) })
	}
}

// Run supervises the plugins and checks the mounts until ctx is canceled. Volumes stay mounted.
func (m *Manager) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer panics.Wait(&wg)
	defer m.stop()
	wg.Go(func() { m.checkLoop(ctx) })
	supervised := map[*instance]context.CancelFunc{}
	for {
		running := m.syncInstances()
		for in, cancel := range supervised {
			if running[in.id] != in {
				cancel()
				delete(supervised, in)
			}
		}
		for _, in := range running {
			if supervised[in] == nil {
				runCtx, cancel := context.WithCancel(ctx)
				supervised[in] = cancel
				wg.Go(func() { m.supervise(runCtx, in) })
			}
		}
		m.removeSocketDirs()
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-m.tasksChanged:
		}
	}
}

// PluginsChanged implements runtime.PluginHost.
func (m *Manager) PluginsChanged() { signal(m.tasksChanged) }

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// lockKey identifies a volume as its plugin does. Several volumes of the cluster may be registered for it.
func lockKey(p pluginKey, externalID string) string {
	return p.Namespace + "/" + p.ID + "/" + externalID
}
