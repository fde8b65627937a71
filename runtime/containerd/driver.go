package containerd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	tasks "github.com/containerd/containerd/api/services/tasks/v1"
	tasktypes "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"github.com/hashicorp/go-hclog"
	"github.com/sirupsen/logrus"
	"golang.org/x/sync/singleflight"

	"github.com/drover-io/drover/internal/keylock"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/exitnote"
	"github.com/drover-io/drover/runtime/containerd/internal/daemonerr"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

// HostAddress is where a host's own containerd listens.
const HostAddress = "/run/containerd/containerd.sock"

// Config says which daemon to use and whose containers they are.
type Config struct {
	Address   string        // unix socket of the daemon; "" means the host's where one answers, else our own
	Namespace string        // containerd's namespace; "" means "drover"
	NodeID    string        // only containers with this node label are seen
	ClusterID func() string // the cluster's ID once it is known; nil, or "" before that
	DataDir   string        // <data>; the driver keeps <data>/containerd
	// Volume is where the node has a volume that an operator made, "" where there is none; nil means that none is.
	Volume func(name string) string
	// VolumeCreated is called when a container has created a named volume; it may be nil.
	VolumeCreated func()
	// our binary, started again as "containerd …" for a daemon of our own; "" means never do that
	SelfExe  string
	RuncPath string     // "" means runc in the daemon's PATH
	Policy   Policy     // what jobs may ask for
	Pulls    PullConfig // where images come from
	Images   ImageGC    // which of them go when nobody uses them
	Pids     int64      // processes of a task that says nothing; 0 means 4096
	NoSync   bool       // our own daemon's database is not synced to disk: for tests only
	Logger   hclog.Logger
}

// Driver runs tasks as containers. Open makes one.
type Driver struct {
	cfg    Config
	log    hclog.Logger
	ctx    context.Context // of image pulls, which are shared by callers; ends with Close
	cancel context.CancelFunc
	bootID string
	retry  retryPolicy
	quiet  *logrus.Entry

	conn  connection
	tasks keylock.Set // one operation at a time per container
	// Held for reading while a task is created, and for writing while something is removed that a new task could
	// reuse: an empty parent cgroup, a shim or its socket.
	creating   sync.RWMutex
	fetches    singleflight.Group     // images being fetched
	pulls      transferBoard          // how far they are
	unfinished images.UnfinishedPulls // what failed pulls have received
	volumes    keylock.Set            // named volumes being made
	grantLocks keylock.Set            // images whose grants are being written
	init       initBinary
	// of the network namespace: tasks start together, and one must not take away what the other mounts
	pinning sync.Mutex
	hashes  hashCache  // of image files
	shelf   imageShelf // imported images
	runcs   runcCache

	appArmor *appArmor

	removed    removedAllocs
	background sync.WaitGroup // the watchdog and the sweep; they exit when ctx is canceled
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

// Open makes a driver. It does not connect: the daemon is looked for, or started, at the first use, and again whenever
// it is away.
func Open(cfg Config) (*Driver, error) {
	d, err := prepare(cfg)
	if err != nil {
		return nil, err
	}
	d.sweepCommands()
	d.relinkRunc()
	d.background.Go(func() { d.sweepLoop(d.ctx) })
	if cfg.Address == "" && cfg.SelfExe != "" && cfg.DataDir != "" {
		d.background.Go(func() { d.watchdog(time.Second).run(d.ctx) })
	}
	return d, nil
}

func prepare(cfg Config) (*Driver, error) {
	if cfg.NodeID == "" {
		return nil, errors.New("open containerd driver: no node ID given")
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
		quiet: quietEntry(), appArmor: hostAppArmor()}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	d.conn.init(cfg, d.log)
	return d, nil
}

// Name is "containerd".
func (d *Driver) Name() string { return "containerd" }

// InContainer says that tasks see their directories at /alloc, /local and /secrets.
func (d *Driver) InContainer() bool { return true }

// OutputLag is how long after a container's end the shim, which copies its output from pipes, may still write.
func (d *Driver) OutputLag() time.Duration { return time.Second }

// Close ends running image pulls and the connection. Containers, and a daemon of our own, run on.
func (d *Driver) Close() error {
	d.cancel()
	d.background.Wait()
	return d.conn.close()
}

// Daemon is the daemon of our own, or nil while the driver uses another one.
func (d *Driver) Daemon() *Daemon {
	d.conn.mu.Lock()
	defer d.conn.mu.Unlock()
	return d.conn.daemon
}

func quietEntry() *logrus.Entry {
	l := logrus.New()
	l.SetOutput(io.Discard)
	return logrus.NewEntry(l)
}

// dir is where the driver keeps its files.
func (c Config) dir() string { return filepath.Join(c.DataDir, "containerd") }

const listTimeout = 30 * time.Second

// List finds the containers with this node's label. Several agents may share one daemon; they do not see each other's.
func (d *Driver) List(ctx context.Context) ([]runtime.Found, error) {
	s, ctx, err := d.session(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	list, err := s.ContainerService().List(ctx, `labels."`+runtime.LabelNode+`"==`+quote(d.cfg.NodeID))
	if err != nil {
		return nil, daemonerr.Wrap(err, "list containers")
	}
	running, err := s.TaskService().List(ctx, &tasks.ListTasksRequest{})
	if err != nil {
		return nil, daemonerr.Wrap(err, "list tasks")
	}
	procs := map[string]*tasktypes.Process{}
	for _, p := range running.Tasks {
		procs[p.ID] = p
	}
	cluster := d.cfg.ClusterID()
	found := make([]runtime.Found, 0, len(list))
	for _, c := range list {
		if was := c.Labels[runtime.LabelCluster]; cluster != "" && was != "" && was != cluster {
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

// quote makes a value for containerd's filters.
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
	removeTimeout = time.Minute
	deleteTries   = 8
)

func isNotFound(err error) bool { return errors.Is(err, runtime.ErrNotFound) }

// Remove kills what is left of the task and deletes all of it.
func (d *Driver) Remove(ctx context.Context, id runtime.TaskID) error {
	name := containerID(id)
	defer d.tasks.Lock(name)()
	s, ctx, err := d.session(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	return d.remove(ctx, s, name)
}

// remove takes the container away last: as long as it is there, what was not finished is tried again.
func (d *Driver) remove(ctx context.Context, s *session, id string) error {
	cc, err := s.LoadContainer(ctx, id)
	if errdefs.IsNotFound(err) { // an attempt that ended before the container was made may have left its snapshot
		return d.removeRest(ctx, s, id)
	}
	if err != nil {
		return daemonerr.Wrap(err, "look for container %s", id)
	}
	defer d.removed.add(allocOf(id))
	if err := removeTask(ctx, s, cc); err != nil {
		return daemonerr.Wrap(err, "delete task of container %s", id)
	}
	if spec, err := cc.Spec(ctx); err == nil && spec.Linux != nil {
		if err := removeCgroup(ctx, cgroupRoot, spec.Linux.CgroupsPath, &d.creating); err != nil {
			return fmt.Errorf("delete cgroup of container %s: %w", id, err)
		}
	}
	if err := errors.Join(d.removeFiles(s, id), os.RemoveAll(d.secretsDir(id))); err != nil {
		return err
	}
	if err := cc.Delete(ctx, client.WithSnapshotCleanup); err != nil && !errdefs.IsNotFound(err) {
		return daemonerr.Wrap(err, "delete container %s", id)
	}
	return d.removeRest(ctx, s, id)
}

// removeRest takes away what has the container's name and is not the container.
func (d *Driver) removeRest(ctx context.Context, s *session, id string) error {
	if err := s.SnapshotService(s.snapshotter).Remove(ctx, id); err != nil && !errdefs.IsNotFound(err) {
		return daemonerr.Wrap(err, "delete snapshot of container %s", id)
	}
	if err := errors.Join(d.removeFiles(s, id), os.RemoveAll(d.secretsDir(id))); err != nil {
		return err
	}
	if !s.embedded {
		return nil
	}
	return exitnote.Remove(exitsDir(s.address), id)
}

// removeTask kills and deletes. The shim may be just starting, or have gone away; a few attempts tell.
func removeTask(ctx context.Context, s *session, cc client.Container) error {
	backoff := pause.Backoff{Initial: 20 * time.Millisecond}
	var err error
	for range deleteTries {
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
