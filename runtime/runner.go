package runtime

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/internal/keylock"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/runtime/diskspace"
	"github.com/drover-io/drover/runtime/internal/cgroup"
	"github.com/drover-io/drover/state"
)

// Config configures a Runner. DefaultConfig returns the defaults.
type Config struct {
	NodeID    string
	Dir       string            // <data>/client; allocations are in its allocs subdirectory
	Drivers   map[string]Driver // by canonical name
	ClusterID func() string     // returns "" while the ID is unknown; may be nil
	Node      func() *state.Node
	Boot      uint64 // the agent's boot counter, included in reports
	BootID    string // the kernel's boot ID; "" disables reboot detection
	// Uptime returns the time since that boot. If it is nil, timers that outlive the agent follow the wall clock.
	Uptime func() time.Duration
	// LogsRestored, if set, delays restarts after a reboot until it is closed. See RestoreLog.
	LogsRestored <-chan struct{}

	// Steps returns the setup steps of an allocation in addition to its directories. It is called often and must be
	// cheap; the steps do the work. It may be nil.
	Steps func(StepInput) []Step
	// Probe returns the function that probes one check during the current run of its task; nil means that checks are
	// not run.
	Probe func(StepInput, state.GroupCheck) Probe
	// Complete adds the results of the steps, such as NetNS, to a task's specification before it starts. It may be nil.
	Complete func(StepInput, *TaskSpec)
	// Silent reports whether an allocation has a network of its own, through which it has never sent data. Level
	// returns the cluster's feature level. Both may be nil. See writeWatch.
	Silent func(StepInput) bool
	Level  func() int
	// ExplainExit returns what on the node may have made a task of an allocation fail, or "". It may be nil.
	ExplainExit func(StepInput) string
	// Address returns the IP address of an allocation that has its own. It may be nil.
	Address func(*state.Alloc) string

	Cgroup  string // parent of the tasks' cgroups, "/drover/<node>"; "" disables cgroups
	Cgroups string // the cgroup mount, for reading usage; "" means that drivers are queried instead
	// Pin restricts a cgroup to cores, see Cpusets. nil disables pinning.
	Pin func(cgroup string, cores []int) error
	// Weigh sets the CPU weight of an allocation's cgroup, see AllocGroups. nil gives all allocations the same weight.
	Weigh func(cgroup string, shares int64) error
	// Volume returns the path of a volume that an operator created on this node, or "". It may be nil.
	Volume func(name string) string
	// UseVolume is called with the key of each volume before a task starts, which waits while it fails. It may be nil.
	UseVolume func(key string) error
	// VolumeBackends mount the volumes that are not plain directories, by volume type.
	VolumeBackends map[string]VolumeBackend
	// Plugins supports the tasks that are CSI plugins. If it is nil, such tasks cannot start.
	Plugins PluginHost
	// Devices returns the devices that tasks can use. It may be nil.
	Devices func() []HostDevice

	// Download downloads an artifact into an empty directory under the name Fetched. It must return when ctx is
	// canceled, and its errors must not contain credentials. If it is nil, tasks with artifacts fail.
	Download func(ctx context.Context, dir string, d Download) error
	// LocalFiles are the files of this node that containers may use as the source of an artifact or an image.
	LocalFiles *LocalFiles

	// Values provides the data that templates read. If it is nil, the data comes from Node and Services, and the caller
	// signals changes with NodeChanged and ServicesChanged.
	Values Values
	// Services returns the node's service table, or nil if it has none yet. It may be nil.
	Services func() *state.NetTable
	// Variables reads a cluster variable for a task as of the allocation's VariablesIndex. With below, it reads all
	// variables that have path as a prefix. ErrUnavailable causes a retry. If it is nil, there are no variables.
	Variables func(ctx context.Context, a *state.Alloc, task, path string, below bool) ([]templates.Variable, error)
	// RegistryLogin returns the login of an allocation's namespace for a registry, if it has one. It may be nil.
	RegistryLogin func(ctx context.Context, a *state.Alloc, host string) (username, password string, err error)
	// SignIdentity returns a new token for the named workload identity of a task. Every error causes a retry. If it is
	// nil, tasks with identities fail.
	SignIdentity func(ctx context.Context, allocID, task, name string) (token string, err error)
	// TaskAPI gives each task the socket secrets/api.sock. The caller must serve Runner.TaskListener.
	TaskAPI bool
	// Linger returns how long a deregistered allocation can still receive traffic, until all nodes know of the change.
	// Its tasks get their kill signal after that time. nil means no delay.
	Linger func() time.Duration
	// Called reports whether an allocation has connections that its tasks have not accepted yet, and that would be
	// refused if the tasks stopped. It may be nil.
	Called func(*state.Alloc) bool

	// Watchdog enforces the leases of singletons, and RenewLeases asks the leader to renew them. If either is nil,
	// singletons do not start.
	Watchdog    Watchdog
	RenewLeases func(ctx context.Context, allocIDs []string) (LeaseGrant, error)

	// ConfineTemplates renders templates in child processes with hard limits, see TemplateCommand. Without it they are
	// rendered in this process, whose memory a hostile template can exhaust.
	ConfineTemplates bool

	// BeforeRemove is called once an allocation's tasks have ended, and delays the removal of its logs. It may be nil.
	BeforeRemove func(ctx context.Context, allocID string)
	// Disk enables deleting finished allocations when space is short, and warning about it. It may be nil.
	Disk *diskspace.Config

	HoldSecrets    bool              // keep secrets directories in memory; requires root
	HostEnv        map[string]string // environment that tasks outside containers inherit
	MaxKillTimeout time.Duration     // upper limit for a task's kill_timeout; 0 for none
	MaxEnded       int               // finished allocations to keep before the oldest are garbage collected
	ListEvery      time.Duration     // interval for listing the drivers' tasks
	TrimEvery      time.Duration     // longest interval between log trims
	TidyEvery      time.Duration     // interval for the drivers' garbage collection; 0 disables it
	WatchLogs      bool              // watch quiet logs with inotify instead of polling each file
	NoSync         bool              // do not sync records to disk; for simulations
	Logger         hclog.Logger

	fault func(op string) error // test hook: called with "save" before and "saved" after each record write
}

// DefaultConfig returns the documented defaults.
func DefaultConfig() Config {
	env := map[string]string{}
	for _, name := range []string{"PATH", "LANG", "TZ"} {
		if v, ok := os.LookupEnv(name); ok {
			env[name] = v
		}
	}
	return Config{
		HostEnv:   env,
		MaxEnded:  50,
		ListEvery: time.Minute,
		TrimEvery: 10 * time.Second,
		Logger:    hclog.NewNullLogger(),
	}
}

// Validate checks the configuration.
func (c Config) Validate() error {
	var errs []error
	if c.NodeID == "" {
		errs = append(errs, errors.New("the node ID is required"))
	}
	if !filepath.IsAbs(c.Dir) {
		errs = append(errs, fmt.Errorf("directory %q is not absolute", c.Dir))
	}
	if c.ListEvery <= 0 || c.TrimEvery <= 0 {
		errs = append(errs, errors.New("ListEvery and TrimEvery must be positive; start from DefaultConfig"))
	}
	return errors.Join(errs...)
}

// Runner reconciles the tasks on this machine with the allocations that are assigned to the node.
type Runner struct {
	cfg     Config
	log     hclog.Logger
	drivers map[string]*inventory
	wakeCh  chan struct{} // capacity 1; wakes the dispatch loop
	reports chan struct{} // capacity 1; signals that there is something to report

	runStarted chan struct{} // capacity 1; wakes sampleLogsLoop
	copyLocks  keylock.Set   // serializes copyTemplates, by the volume's path
	lastEnd    atomic.Int64  // see orderEnd
	pauseMu    sync.Mutex    // serializes PauseWriters; acquired before mu

	mu     sync.Mutex // acquired before any alloc.mu
	allocs map[string]*alloc
	outbox outbox

	preparations map[string]*preparation // by ID; guarded by mu
	pulled       map[pullKey]pulledImage // see pullAhead; guarded by mu

	templates       templates.Pool
	values          Values
	node            *nodeValues
	servicesChanged broadcast
	serviceDigests  serviceDigests
	acked           broadcast // notified when the leader acknowledges a report

	dispatched broadcast   // notified when allocations may have started or finished
	diskFreed  atomic.Bool // files were deleted since the last call of Config.Disk.Changed

	shuttingDown atomic.Bool // see Shutdown
	// graceOver is closed by endGrace once a shutdown has lasted for maxShutdownGrace.
	graceOver chan struct{}
	endGrace  func()

	taskAPI   *taskAPIListener // nil without Config.TaskAPI
	leases    *leaseHolder
	pins      corePins
	commands  limiter // user commands that are running inside tasks
	taskMeter meter[TaskID]
	sampler   cgroup.Sampler

	registered atomic.Pointer[state.Node] // see MovePorts
}

// Open reads the allocation directories and lists the drivers' tasks. It starts and stops nothing.
func Open(cfg Config) (*Runner, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("open runner: %w", err)
	}
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	if cfg.ClusterID == nil {
		cfg.ClusterID = func() string { return "" }
	}
	if cfg.Node == nil {
		cfg.Node = func() *state.Node { return &state.Node{ID: cfg.NodeID} }
	}
	r := &Runner{
		cfg: cfg, log: cfg.Logger.Named("runner"),
		drivers: map[string]*inventory{}, allocs: map[string]*alloc{}, pulled: map[pullKey]pulledImage{},
		wakeCh: make(chan struct{}, 1), reports: make(chan struct{}, 1), runStarted: make(chan struct{}, 1),
	}
	r.graceOver = make(chan struct{})
	r.endGrace = sync.OnceFunc(func() { close(r.graceOver) })
	r.node, r.values = &nodeValues{node: cfg.Node}, cfg.Values
	if r.values == nil {
		r.values = r.node
	}
	if cfg.TaskAPI {
		r.taskAPI = newTaskAPIListener()
	}
	if err := os.MkdirAll(r.allocsDir(), 0o711); err != nil {
		return nil, fmt.Errorf("open runner: %w", err)
	}
	dir, err := filepath.EvalSymlinks(cfg.Dir) // mounts are listed by their real paths
	if err != nil {
		return nil, fmt.Errorf("open runner: %w", err)
	}
	r.cfg.Dir = dir
	records, err := scanAllocs(r.allocsDir(), func(id string, err error) {
		r.log.Warn("allocation has no readable record, waiting for the leader to decide", "alloc", id, "error", err)
	})
	if err != nil {
		return nil, fmt.Errorf("open runner: %w", err)
	}
	for _, id := range slices.Sorted(maps.Keys(records)) {
		a := newAlloc(r, id)
		a.restore(records[id])
		r.allocs[id] = a
		if records[id] != nil {
			r.outbox.add(a)
		}
	}
	r.adoptVolumeUses()
	r.leases = openLeases(r)
	for name, d := range cfg.Drivers {
		r.drivers[name] = &inventory{driver: d, tasks: map[TaskID]Found{}}
	}
	r.listAll(context.Background(), 5*time.Second)
	r.signalReport()
	return r, nil
}

// Run manages the allocations until ctx is canceled and all its goroutines have returned. The tasks keep running.
func (r *Runner) Run(ctx context.Context) error {
	defer r.templates.Close()
	defer r.sampler.Close()
	var wg sync.WaitGroup
	defer panics.Wait(&wg)
	wg.Go(func() { r.sampleLogsLoop(ctx) })
	wg.Go(func() { r.trimLogsLoop(ctx) })
	wg.Go(func() { r.enforceDiskLimits(ctx, &wg) })
	if r.cfg.Disk != nil {
		wg.Go(func() { r.reclaimLoop(ctx, &wg) })
		wg.Go(func() { r.watchDiskSpace(ctx, &wg) })
	}
	wg.Go(func() { r.tidyLoop(ctx) })
	wg.Go(func() { r.leases.run(ctx) })
	list := time.NewTicker(r.cfg.ListEvery)
	defer list.Stop()
	r.pinTasks()
	for ctx.Err() == nil {
		r.dispatch(ctx, &wg)
		r.dispatched.notify()
		select {
		case <-ctx.Done():
			return nil
		case <-r.wakeCh:
		case <-list.C:
			wg.Go(func() { r.listAll(ctx, r.cfg.ListEvery/2) })
			r.pinTasks() // the node's cores may have changed, or an earlier attempt may have failed
			r.observePins(ctx)
		}
	}
	return nil
}

// dispatch starts a goroutine for every allocation that has work and is not running one.
func (r *Runner) dispatch(ctx context.Context, wg *sync.WaitGroup) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.collectFinished()
	r.dispatchPreparations(ctx, wg)
	for _, a := range r.allocs {
		if a.waiting {
			a.wake()
		}
		if a.busy || !a.hasWork() {
			continue
		}
		a.busy = true
		wg.Go(func() {
			a.run(ctx)
			r.mu.Lock()
			a.busy = false
			r.mu.Unlock()
			r.wake()
		})
	}
}

// RestartAlloc restarts one task of a running allocation, or all tasks if task is "". The restart does not count
// against the restart policy. It returns when the new runs have started or failed to start, or ctx is canceled.
func (r *Runner) RestartAlloc(ctx context.Context, allocID, task string) error {
	return r.Restart(ctx, allocID, task, RestartOptions{})
}

// Tasks returns the states of an allocation's tasks, or ErrNotFound if the allocation is not on this node.
func (r *Runner) Tasks(allocID string) (map[string]state.TaskState, error) {
	a, err := r.alloc(allocID)
	if err != nil {
		return nil, err
	}
	return a.report().Tasks, nil
}

// AllocDir returns the directory of an allocation, or ErrNotFound if the allocation is not on this node.
func (r *Runner) AllocDir(allocID string) (string, error) {
	a, err := r.alloc(allocID)
	if err != nil {
		return "", err
	}
	return a.dir, nil
}

// Ports returns the ports of an allocation, or ErrNotFound if the allocation is not on this node.
func (r *Runner) Ports(allocID string) ([]state.AllocPort, error) {
	a, err := r.alloc(allocID)
	if err != nil {
		return nil, err
	}
	rec := a.record()
	if rec == nil {
		return nil, nil
	}
	return slices.Clone(rec.Alloc.Ports), nil
}

// Stats returns the resource usage of an allocation's running tasks. It omits tasks whose driver is not a StatsReader.
func (r *Runner) Stats(ctx context.Context, allocID string) (map[string]Usage, error) {
	a, err := r.alloc(allocID)
	if err != nil {
		return nil, err
	}
	rec := a.record()
	if rec == nil {
		return map[string]Usage{}, nil
	}
	usage := map[string]Usage{}
	for _, t := range rec.group().Tasks {
		reader, ok := r.cfg.Drivers[CanonicalDriver(t.Driver)].(StatsReader)
		if !ok || rec.Tasks[t.Name].Phase != phaseRunning {
			continue
		}
		u, err := reader.Stats(ctx, TaskID{AllocID: allocID, Task: t.Name})
		if errors.Is(err, ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read stats of task %s: %w", t.Name, err)
		}
		usage[t.Name] = u
	}
	return usage, nil
}

func (r *Runner) alloc(id string) (*alloc, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if a, ok := r.allocs[id]; ok {
		return a, nil
	}
	return nil, fmt.Errorf("allocation %s is not on this node: %w", id, ErrNotFound)
}

// forget drops an allocation that has been removed completely.
func (r *Runner) forget(a *alloc) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.allocs, a.id)
	r.outbox.remove(a)
	if a.diskState.dir.Bytes >= state.DefaultDiskMB<<20 { // enough for another allocation
		r.diskFreed.Store(true)
	}
}

func (r *Runner) wake() {
	select {
	case r.wakeCh <- struct{}{}:
	default:
	}
}

func (r *Runner) allocsDir() string { return filepath.Join(r.cfg.Dir, "allocs") }

// driverNames lists the drivers for messages.
func (r *Runner) driverNames() string {
	names := slices.Sorted(maps.Keys(r.cfg.Drivers))
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ", ")
}

// broadcast wakes any number of goroutines. A waiter takes the channel first and then reads the state that it waits
// for, so that it misses no change. The zero value is ready to use.
type broadcast struct {
	mu sync.Mutex
	c  chan struct{}
}

// wait returns a channel that the next call of notify closes.
func (b *broadcast) wait() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.c == nil {
		b.c = make(chan struct{})
	}
	return b.c
}

func (b *broadcast) notify() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.c != nil {
		close(b.c)
		b.c = nil
	}
}
