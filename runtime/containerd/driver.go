package containerd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	tasks "github.com/containerd/containerd/api/services/tasks/v1"
	tasktypes "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"github.com/hashicorp/go-hclog"
	"github.com/sirupsen/logrus"
	"golang.org/x/sync/singleflight"

	"github.com/drover-io/drover/internal/keylock"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/runtime/containerd/internal/shim"
)

// HostAddress is the default socket of the host's containerd.
const HostAddress = "/run/containerd/containerd.sock"

// Config selects the daemon and identifies the node that owns the containers.
type Config struct {
	Address   string        // the daemon's Unix socket; "" means the one used before, or else the built-in one
	Namespace string        // containerd's namespace; "" means "drover"
	NodeID    string        // the driver sees only containers with this node label
	ClusterID func() string // returns the cluster ID, or "" while it is unknown; may be nil
	DataDir   string        // the driver's files are in its containerd subdirectory
	// Volume returns the path of a volume that an operator created on this node, or "" if there is none. It may be nil.
	Volume func(name string) string
	// VolumeCreated is called when a container has created a named volume; it may be nil.
	VolumeCreated func()
	// SelfExe is the Drover binary, which is re-executed as the built-in daemon. "" disables the built-in daemon.
	SelfExe  string
	RuncPath string     // "" means runc in the daemon's PATH
	Policy   Policy     // what jobs may request
	Pulls    PullConfig // registries and credentials
	Images   ImageGC    // garbage collection of unused images
	Pids     int64      // default process limit of a task; 0 means 4096
	NoSync   bool       // for tests: neither layers nor the built-in daemon's database are synced to disk
	Logger   hclog.Logger
}

// Driver runs tasks as containers. Use Open to create one.
type Driver struct {
	cfg        Config
	log        hclog.Logger
	ctx        context.Context // for image pulls, which callers share; canceled by Close
	cancel     context.CancelFunc
	bootID     string
	retry      retryPolicy
	discardLog *logrus.Entry

	conn       connection
	binary     selfBinary
	daemonUse  sync.RWMutex // see keepDaemon
	tasks      keylock.Set  // one operation at a time per container
	creating   creations
	fetches    singleflight.Group     // images being fetched
	pulls      transferSet            // progress of those fetches
	unfinished images.UnfinishedPulls // what failed pulls have received
	overlaps   overlappingPulls
	limits     rateLimits
	volumes    keylock.Set // named volumes being created
	grantLocks keylock.Set // images whose grants are being written
	init       initBinary
	// pinning serializes pinning the network namespace, so that one starting task does not remove another's mount.
	pinning  sync.Mutex
	hashes   hashCache     // of image files
	imported importedCache // imported images
	runcs    runcCache

	checks    imageChecks
	ages      imageAges
	evictedAt atomic.Pointer[time.Time] // when a kept image was last removed for lack of space

	appArmor *appArmor
	cdiDirs  []string // nil, except in tests

	held        heldContainers
	draining    sync.Map // container IDs of exited commands, by a channel that is closed after their output
	removed     removedAllocs
	userLookups keylock.Set // by container ID
	output      outputResumer
	sweptDaemon atomic.Int64   // PID, see sweepSnapshots
	background  sync.WaitGroup // the watchdog and the sweep; they exit when ctx is canceled
}

var (
	_ runtime.Driver       = (*Driver)(nil)
	_ runtime.ImagePuller  = (*Driver)(nil)
	_ runtime.PullWatcher  = (*Driver)(nil)
	_ runtime.Tidier       = (*Driver)(nil)
	_ runtime.Confiner     = (*Driver)(nil)
	_ runtime.StopSignaler = (*Driver)(nil)
	_ runtime.OutputCopier = (*Driver)(nil)
)

// Open returns a driver without connecting. The daemon is found or started on first use, and again whenever it is
// unavailable.
func Open(cfg Config) (*Driver, error) {
	d, err := newDriver(cfg)
	if err != nil {
		return nil, err
	}
	d.sweepCommands()
	d.binary.file, _ = os.Open(cfg.SelfExe) // whatever needs a missing binary reports that
	_ = d.followBinary()                    // Maintain reports a failure
	d.background.Go(func() { d.sweepLoop(d.ctx) })
	d.background.Go(func() { d.resumeOutputLoop(d.ctx) })
	if cfg.Address == "" && cfg.SelfExe != "" && cfg.DataDir != "" {
		d.background.Go(func() { d.watchdog(time.Second).run(d.ctx) })
	}
	return d, nil
}

func newDriver(cfg Config) (*Driver, error) {
	if cfg.NodeID == "" {
		return nil, errors.New("open containerd driver: node ID is required")
	}
	if cfg.Namespace == "" {
		cfg.Namespace = "drover"
	}
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	if cfg.ClusterID == nil {
		cfg.ClusterID = func() string { return "" }
	}
	boot, err := readBootID()
	if err != nil {
		return nil, err
	}
	d := &Driver{cfg: cfg, log: cfg.Logger.Named("containerd"), bootID: boot, retry: defaultRetry(),
		discardLog: discardLogger(), appArmor: hostAppArmor()}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	d.conn.init(cfg, d.log)
	d.output.d = d
	d.ages.countedAt = time.Now()
	if cfg.DataDir != "" {
		d.ages.path = filepath.Join(cfg.DataDir, "client", "image-ages.json")
	}
	return d, nil
}

// Name returns "containerd".
func (d *Driver) Name() string { return "containerd" }

// InContainer returns true: tasks see their directories at /alloc, /local and /secrets.
func (d *Driver) InContainer() bool { return true }

// OutputLag returns how long the shim, which copies output from pipes, may keep writing after a container has exited.
func (d *Driver) OutputLag() time.Duration { return time.Second }

// Close cancels running image pulls and closes the connection. Containers and the built-in daemon keep running.
func (d *Driver) Close() error {
	d.cancel()
	d.background.Wait()
	d.held.close()
	_ = d.binary.file.Close() // it was only read, and may be nil
	return d.conn.close()
}

// Daemon returns the built-in daemon, or nil if the driver uses another one.
func (d *Driver) Daemon() *Daemon {
	d.conn.mu.Lock()
	defer d.conn.mu.Unlock()
	return d.conn.daemon
}

func discardLogger() *logrus.Entry {
	l := logrus.New()
	l.SetOutput(io.Discard)
	return logrus.NewEntry(l)
}

// dir returns the directory of the driver's files.
func (c Config) dir() string { return filepath.Join(c.DataDir, "containerd") }

// ownContainers returns the containers that have this node's label and match all filters.
func (d *Driver) ownContainers(ctx context.Context, s *session, filters ...string) ([]containers.Container, error) {
	all := append([]string{`labels."` + runtime.LabelNode + `"==` + quote(d.cfg.NodeID)}, filters...)
	list, err := s.ContainerService().List(ctx, strings.Join(all, ","))
	return list, images.WrapDaemonError(err, "list containers")
}

const listTimeout = 30 * time.Second

// List returns the containers with this node's label. Agents that share a daemon do not see each other's containers.
func (d *Driver) List(ctx context.Context) ([]runtime.Found, error) {
	s, ctx, err := d.session(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	list, err := d.ownContainers(ctx, s)
	if err != nil {
		return nil, err
	}
	running, err := s.TaskService().List(ctx, &tasks.ListTasksRequest{})
	if err != nil {
		return nil, images.WrapDaemonError(err, "list tasks")
	}
	procs := map[string]*tasktypes.Process{}
	for _, p := range running.Tasks {
		procs[p.ID] = p
	}
	cluster := d.cfg.ClusterID()
	found := make([]runtime.Found, 0, len(list))
	for _, c := range list {
		if label := c.Labels[runtime.LabelCluster]; cluster != "" && label != "" && label != cluster {
			continue
		}
		f := runtime.Found{
			ID:     runtime.TaskID{AllocID: c.Labels[runtime.LabelAlloc], Task: c.Labels[runtime.LabelTask]},
			Labels: c.Labels,
		}
		if p := procs[c.ID]; p != nil && (p.Status == tasktypes.Status_RUNNING || p.Status == tasktypes.Status_PAUSED ||
			p.Status == tasktypes.Status_PAUSING) {
			f.Running, f.PID = true, int(p.Pid)
		}
		found = append(found, f)
	}
	return found, nil
}

// quote quotes a value for a containerd filter.
func quote(s string) string {
	b := []byte{'"'}
	for i := range len(s) {
		if s[i] == '"' || s[i] == '\\' {
			b = append(b, '\\')
		}
		b = append(b, s[i])
	}
	return string(append(b, '"'))
}

const (
	removeTimeout  = time.Minute
	deleteAttempts = 8
)

func isNotFound(err error) bool { return errors.Is(err, runtime.ErrNotFound) }

// Remove kills the task if it is still running and deletes all of its resources.
func (d *Driver) Remove(ctx context.Context, id runtime.TaskID) error {
	return d.removeWith(ctx, id, d.remove)
}

// removal is Driver.remove or Driver.reset.
type removal func(ctx context.Context, s *session, id string) error

func (d *Driver) removeWith(ctx context.Context, id runtime.TaskID, remove removal) error {
	defer d.keepDaemon()()
	name := containerID(id)
	defer d.tasks.Lock(name)()
	s, ctx, err := d.session(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	return remove(ctx, s, name)
}

// remove deletes a container's resources. The container goes last, so that an interrupted removal is retried.
func (d *Driver) remove(ctx context.Context, s *session, id string) error {
	cc, err := s.LoadContainer(ctx, id)
	if errdefs.IsNotFound(err) { // a start that failed before creating the container may have left a snapshot
		return d.removeLeftovers(ctx, s, id)
	}
	if err != nil {
		return images.WrapDaemonError(err, "look up container %s", id)
	}
	defer d.removed.add(allocOf(id))
	if err := d.removeRun(ctx, s, cc); err != nil {
		return err
	}
	d.removeLayer(ctx, s, id)
	if err := cc.Delete(ctx, client.WithSnapshotCleanup); err != nil && !errdefs.IsNotFound(err) {
		return images.WrapDaemonError(err, "delete container %s", id)
	}
	return d.removeLeftovers(ctx, s, id)
}

// removeRun deletes a container's task, cgroup, staged mounts and secrets.
func (d *Driver) removeRun(ctx context.Context, s *session, cc client.Container) error {
	id := cc.ID()
	d.awaitDrains(ctx, id)
	d.held.prevent(id)
	d.output.checkTask(ctx, s, id) // its pipes are about to be closed
	if err := removeTask(ctx, s, cc); err != nil {
		return images.WrapDaemonError(err, "delete task of container %s", id)
	}
	if spec, err := cc.Spec(ctx); err == nil && spec.Linux != nil {
		if err := removeCgroup(ctx, cgroupRoot, spec.Linux.CgroupsPath, &d.creating); err != nil {
			return fmt.Errorf("delete cgroup of container %s: %w", id, err)
		}
	}
	if err := d.unmountRootFS(id); err != nil { // a crash during a start may have left it
		return err
	}
	return errors.Join(d.removeFiles(s, id), os.RemoveAll(d.secretsDir(id)))
}

// removeLeftovers deletes the lease, snapshot, files and exit note that are named after a container.
func (d *Driver) removeLeftovers(ctx context.Context, s *session, id string) error {
	if err := d.unmountRootFS(id); err != nil {
		return err
	}
	if err := s.LeasesService().Delete(ctx, leases.Lease{ID: id}); err != nil && !errdefs.IsNotFound(err) {
		return images.WrapDaemonError(err, "delete lease of container %s", id)
	}
	if err := s.SnapshotService(s.snapshotter).Remove(ctx, id); err != nil && !errdefs.IsNotFound(err) {
		return images.WrapDaemonError(err, "delete snapshot of container %s", id)
	}
	return d.removeRunState(s, id)
}

// removeRunState deletes what the driver, the shim and runc have recorded about a container's last run.
func (d *Driver) removeRunState(s *session, id string) error {
	if err := errors.Join(d.removeFiles(s, id), os.RemoveAll(d.secretsDir(id)), d.removeRuncState(id)); err != nil {
		return err
	}
	if !s.embedded {
		return nil
	}

	// A bundle that the daemon has failed to delete would prevent every later start.
	for _, bundle := range olderThan(d.bundleDir(s, id), time.Now().Add(-minFileAge)) {
		if err := removeBundle(bundle); err != nil {
			return err
		}
	}
	return errors.Join(d.forgetHeld(s, id), shim.RemoveExitNote(exitsDir(s.address), id))
}

// removeTask kills and deletes a container's task. It retries, because the shim may be starting or may have exited.
func removeTask(ctx context.Context, s *session, cc client.Container) error {
	backoff := pause.Backoff{Initial: 20 * time.Millisecond}
	var err error
	for range deleteAttempts {
		var task client.Task
		if task, err = cc.Task(ctx, nil); err == nil {
			_, err = task.Delete(ctx, client.WithProcessKill)
		}
		if errdefs.IsNotFound(err) {
			// After an interrupted delete the task is gone, but the daemon keeps its shim and bundle until the request
			// is repeated. The client does not send it for a task that it cannot find.
			_, err = s.TaskService().Delete(ctx, &tasks.DeleteTaskRequest{ContainerID: cc.ID()})
			err = errgrpc.ToNative(err)
		}
		if err == nil || errdefs.IsNotFound(err) {
			return nil
		}
		if pauseErr := backoff.Wait(ctx); pauseErr != nil {
			return errors.Join(err, pauseErr)
		}
	}
	return err
}
