package runtime

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

// Errors that drivers return. They are wrapped with the name of the object; test for them with errors.Is.
var (
	// ErrNotFound means that the task does not exist.
	ErrNotFound = errors.New("task not found")
	// ErrUnavailable means that the driver's daemon is temporarily unreachable. The task may still be running, and the
	// caller should retry.
	ErrUnavailable = errors.New("driver unavailable")
	// ErrNotRetryable means that a restart on this node cannot succeed, for example because an image file is missing or
	// the configuration is invalid.
	ErrNotRetryable = taskconfig.ErrNotRetryable
)

// Driver runs tasks. Its methods are safe for concurrent use and are idempotent where possible. Everything that a
// driver creates on the host is named after the TaskID.
type Driver interface {
	// Name returns the driver's name: "containerd", "exec" or "fake".
	Name() string
	// Fingerprint reports whether the driver works on this node, and returns its attributes, such as "driver.exec" or
	// "driver.containerd.version".
	Fingerprint(ctx context.Context) Fingerprint
	// Start creates and starts the task. On error it leaves nothing behind. If the task is already running, because the
	// agent died before it recorded the start, Start reattaches to it.
	Start(ctx context.Context, spec TaskSpec) (Started, error)
	// Wait blocks until the task exits and returns the result. It survives restarts of the driver's daemon, and fails
	// only if ctx is canceled or, with ErrNotFound, if the task does not exist, as after a reboot.
	Wait(ctx context.Context, id TaskID) (Exit, error)
	// Signal sends a signal to the task's main process. It returns ErrNotFound if the task has exited.
	Signal(ctx context.Context, id TaskID, sig syscall.Signal) error
	// Remove kills the task's remaining processes and deletes its container, snapshot, shim, cgroup and state files. It
	// succeeds if the task does not exist.
	Remove(ctx context.Context, id TaskID) error
	// List returns all tasks on the machine that belong to this cluster and node, whether or not they are running.
	List(ctx context.Context) ([]Found, error)
}

// RunState is how far a task's current run has progressed.
type RunState int

// The states of a run.
const (
	RunAbsent  RunState = iota // the driver has no trace of it
	RunCreated                 // its start was interrupted before the program ran
	RunRunning                 // the program is running or paused
	RunExited                  // the program was, or may have been, started; Wait returns the result
)

// StateReader is implemented by drivers that start a task in several steps. With other drivers, a task that is listed
// and not running has exited.
type StateReader interface {
	// State returns the state of a task that this process is not starting. It blocks or fails while the state is
	// unknown, for example while a start by an earlier agent is still in progress.
	State(ctx context.Context, id TaskID) (RunState, error)
}

// Resetter is implemented by drivers that can keep a task's own files for its next run.
type Resetter interface {
	// Reset is like Remove, but keeps the writable layer. The task is then listed as RunCreated until Remove. A Start
	// with docker_defaults and the same image continues with that layer, and resets the task if it fails.
	Reset(ctx context.Context, id TaskID) error
}

// ImagePuller is implemented by drivers that pull images. The Runner calls it before Start, so that a long download
// gets its own task event. Calling it is optional, because Start also pulls a missing image.
type ImagePuller interface {
	// EnsureImage pulls the image in spec.Config if necessary and returns its local name. Concurrent calls for one
	// image share the download. Errors wrap ErrNotRetryable and ErrUnavailable, like those of Start.
	EnsureImage(ctx context.Context, spec TaskSpec) (ref string, err error)
}

// ImageReader is implemented by drivers whose tasks have an image.
type ImageReader interface {
	// ReadImage calls read with the path of the read-only root file system of spec's image.
	ReadImage(ctx context.Context, spec TaskSpec, read func(root string) error) error
}

// PullWatcher is implemented by an ImagePuller that can report download progress.
type PullWatcher interface {
	// PullProgress returns the downloaded bytes and the known total size of spec's image. ok is false until progress is
	// available.
	PullProgress(ctx context.Context, spec TaskSpec) (done, total int64, ok bool)
}

// PullRetrier is implemented by an ImagePuller that retries a failed pull before it returns.
type PullRetrier interface {
	// PullError returns the last error of the pull of spec's image that is in progress, or nil.
	PullError(spec TaskSpec) error
}

// ProcessLister is implemented by drivers whose tasks are processes of the node.
type ProcessLister interface {
	// Processes returns the PIDs of all processes of a running task, in the agent's PID namespace.
	Processes(ctx context.Context, id TaskID) ([]int, error)
}

// Tidier is implemented by drivers that garbage collect unused resources, such as images.
type Tidier interface {
	// Tidy removes the unused resources that the driver's configuration allows it to. It is called periodically.
	Tidy(ctx context.Context) error
}

// Confiner is implemented by drivers whose tasks see their directories at /alloc, /local and /secrets. Tasks of other
// drivers see host paths.
type Confiner interface {
	InContainer() bool
}

// StopSignaler is implemented by drivers whose tasks can define their own stop signal, as an image does.
type StopSignaler interface {
	// StopSignal returns the signal for a task whose job sets no kill_signal, or 0 if the task defines none either.
	StopSignal(ctx context.Context, id TaskID) (syscall.Signal, error)
}

// StatsReader is implemented by drivers that can report a task's resource usage.
type StatsReader interface {
	// Stats returns the task's counters, or ErrNotFound if the task is not running.
	Stats(ctx context.Context, id TaskID) (Usage, error)
}

// Resizer is implemented by drivers that can change the limits of a running task.
type Resizer interface {
	// Resize gives a running task the CPU and memory limits of spec. It changes nothing if CheckMemoryLimit fails for
	// the new limit, and returns ErrNotFound if the task is not running.
	Resize(ctx context.Context, spec TaskSpec) error
}

// LayerSizer is implemented by drivers whose tasks can write outside the allocation's directory.
type LayerSizer interface {
	// LayerBytes returns the disk space that the task's writable layer occupies, or 0 if it has none.
	LayerBytes(ctx context.Context, id TaskID) (int64, error)
}

// Usage is the current and cumulative resource usage of a task.
type Usage struct {
	CPUNanos    uint64 // CPU time since the task started
	MemoryBytes uint64 // current usage, excluding reclaimable page cache
	MemoryRSS   uint64 // anonymous memory in bytes; 0 if unavailable
	MemoryCache uint64 // page cache in bytes; 0 if unavailable
	MemoryLimit uint64 // bytes; 0 means unlimited
	Pids        uint64 // processes and threads

	ThrottledPeriods uint64 // periods in which a hard CPU limit throttled the task
	ThrottledNanos   uint64 // total time throttled

	DiskRead, DiskWritten uint64 // bytes since the task started; 0 if unavailable

	SystemNanos uint64 // the part of CPUNanos that was spent in the kernel; 0 if unavailable
}

// TaskID identifies one task of one allocation.
type TaskID struct {
	AllocID string
	Task    string
}

// Started is the result of Driver.Start.
type Started struct {
	PID       int       // main process in the host's PID namespace; 0 if the driver has none
	StartedAt time.Time // by the node's clock
	Attached  bool      // the task was already running
	Warning   string    // shown to users after the first start in an allocation

	ExposedPort uint16 // see state.TaskState
}

// Exit describes how a task exited.
type Exit struct {
	Code    int
	Signal  int  // 0 if the task was not killed by a signal
	OOM     bool // the OOM killer killed one of its processes, not necessarily the main one
	Unknown bool // the exit code was lost while the task was unobserved; counts as a failure
	At      time.Time
}

// Success reports whether the task exited with code 0, regardless of other processes in its cgroup.
func (e Exit) Success() bool { return e.Code == 0 && e.Signal == 0 && !e.Unknown }

// OutOfMemory reports whether the task exited because of an OOM kill, either of its main process or of a command whose
// exit code a shell passed on.
func (e Exit) OutOfMemory() bool {
	return e.OOM && (e.Unknown || e.Signal == int(syscall.SIGKILL) || e.Code == 128+int(syscall.SIGKILL))
}

// Found describes a task that Driver.List found on the node.
type Found struct {
	ID      TaskID
	Running bool
	PID     int
	Labels  map[string]string // keyed by the Label constants
}

// Labels that are set on every container and stored in the state file of every native process.
const (
	LabelCluster = "drover.cluster"
	LabelNode    = "drover.node"
	LabelAlloc   = "drover.alloc"
	LabelTask    = "drover.task"
	LabelJob     = "drover.job"
)

// LabelExposedPort holds the Started.ExposedPort of a container.
const LabelExposedPort = "drover.exposed-port"

// TaskSpec holds everything that a driver needs to start a task, after interpolation.
type TaskSpec struct {
	ID         TaskID
	Labels     map[string]string
	Config     map[string]any    // the job's config block, interpolated
	Env        map[string]string // the complete environment
	User       string            // "" means the image's user or the agent's
	Dirs       TaskDirs
	Stdout     string // existing file that the task's output is appended to
	Stderr     string
	NetNS      string // path of the network namespace to join; "" means the agent's own
	Address    string // the task's IP in NetNS, which its host name resolves to; "" means the node's
	ResolvConf string // the task's DNS configuration, see resolv.conf(5); "" means the node's
	Cgroup     string // path below the cgroup root, "/drover/<node>/<alloc>/<task>"; "" without cgroups
	Group      string // the allocation ID; tasks of one group share a driver's helper processes
	Limits     Limits
	Devices    []DeviceNode // host devices to expose in the container
	Volumes    []VolumeMount
	KillSignal syscall.Signal
	// PoolVolumes are the mount points of the pool volumes that the task may write to. Drivers pass them to Give.
	PoolVolumes []string
	// VolumeFiles are paths in volumes that Give hands to the task's user, if they belong to root.
	VolumeFiles []TaskFile `json:",omitempty"`
	Files       []TaskFile // rendered templates and artifacts; drivers pass them to Give
	Secret      bool       // Env and Config contain template output and must not be written to disk

	Namespace   string // the job's namespace
	VolumeNames VolumeNames
	ImageUser   ImageUser
	LocalFiles  *LocalFiles // node files that are allowed as the image source

	Raw bool // the job names the driver raw_exec
	// Idle replaces the task's command with a process that only waits for a signal.
	Idle bool `json:",omitempty"`

	Domain string // follows a container's host name in its full host name; may be ""

	ImageDefaults bool   // see state.Job.UsesImageDefaults
	NodeAddress   string // if set, the host name of a container in the node's network resolves to it
	ImageVolumes  string // with ImageDefaults, the driver keeps the image's VOLUME directories below this path
	PassesVolumes bool   // the next allocation on the node inherits those directories

	Pod *state.Pod `json:",omitempty"` // set if the task is a container of a Kubernetes pod

	// DeviceInstances lists the node's devices, if one of them is assigned to the task.
	DeviceInstances []DeviceInstance `json:",omitempty"`
}

// TaskDirs are the directories of a task on the host.
type TaskDirs struct {
	Alloc   string // shared by the group; /alloc in a container
	Local   string // private to the task; /local in a container
	Secrets string // private to the task; /secrets in a container
}

// Limits are the resource limits of a task.
type Limits struct {
	CPUShares    int64 // relative weight, 1024 per core; CPUWeight converts it for cgroup v2
	Cores        []int // cores to run on; nil means all
	MemoryMB     int64 // hard limit in MiB, with no additional swap; 0 means unlimited
	MemorySoftMB int64 // MiB guaranteed under memory pressure; 0 means the same as MemoryMB
	Pids         int64 // 0 means the driver's default
}

// Fingerprint holds the status and attributes of a driver or the host.
type Fingerprint struct {
	Info       state.DriverInfo
	Attributes map[string]string
}

// CanonicalDriver maps the names that job files use to the driver that runs them: docker, podman → containerd;
// raw_exec → exec. Unknown names map to themselves.
func CanonicalDriver(name string) string {
	return state.CanonicalDriver(name)
}
