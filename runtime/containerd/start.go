package containerd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/containerd/cgroups/v3"
	runcopts "github.com/containerd/containerd/api/types/runc/options"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/pkg/cio"
	"github.com/containerd/errdefs"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/companion"
	"github.com/drover-io/drover/runtime/containerd/internal/hostcdi"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

const (
	runtimeName    = "io.containerd.runc.v2"
	createTimeout  = 2 * time.Minute // for all of Start except fetching the image
	cleanupTimeout = 30 * time.Second
	createGrace    = 10 * time.Second // for the creation of a task after Start is canceled
)

// Start creates and starts the task's container. If the task is already running, Start attaches to it. Otherwise it
// first removes the leftovers of earlier attempts. On error, it removes everything that it created. With
// docker_defaults, both leave the container and its writable layer, see Reset.
func (d *Driver) Start(ctx context.Context, spec runtime.TaskSpec) (runtime.Started, error) {
	defer d.keepDaemon()()
	o, err := d.options(spec)
	if err != nil {
		return runtime.Started{}, err
	}
	id := containerID(spec.ID)
	defer d.tasks.Lock(id)()
	s, ctx, err := d.session(ctx)
	if err != nil {
		return runtime.Started{}, err
	}
	var remove removal = d.remove
	if o.DockerDefaults {
		remove = d.reset
	}
	if started, err := d.attach(ctx, s, id, remove); err != nil || started.Attached {
		return started, err
	}
	img, err := d.image(ctx, s, o, false)
	if err != nil {
		return runtime.Started{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	if o.DockerDefaults {
		if err := d.removeIfOutdated(ctx, s, id, img); err != nil {
			return runtime.Started{}, err
		}
	}
	d.checks.taskStarts(id, img)
	started, err := d.create(ctx, s, id, spec, o, img)
	if err != nil {
		d.checks.taskFailed(id)
		err = explainStart(err, spec, o)
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		if cleanup := remove(ctx, s, id); cleanup != nil {
			d.log.Warn("cannot remove a container that failed to start; the next start will retry", "container", id,
				"error",
				cleanup)
		}
		return runtime.Started{}, err
	}
	return started, nil
}

// attach returns the task if it is running, and otherwise removes its leftovers.
func (d *Driver) attach(ctx context.Context, s *session, id string, remove removal) (runtime.Started, error) {
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()

	run, pid, err := d.state(ctx, s, id)
	if err != nil {
		return runtime.Started{}, err
	}
	if run == runtime.RunRunning {
		port, err := exposedPort(ctx, s, id)
		return runtime.Started{PID: pid, StartedAt: startedAt(pid), Attached: true, ExposedPort: port}, err
	}
	return runtime.Started{}, remove(ctx, s, id)
}

// create creates the container and its task, and starts the process.
func (d *Driver) create(ctx context.Context, s *session, id string, spec runtime.TaskSpec, o taskconfig.Options,
	img client.Image) (runtime.Started, error) {
	ic, err := imageConfig(ctx, img)
	if err != nil {
		return runtime.Started{}, err
	}
	if o, err = d.resolveVolumeKeys(o.BindExistingVolumes(filepath.Dir(spec.Dirs.Local)), spec); err != nil {
		return runtime.Started{}, err
	}
	podOpts, err := d.joinPod(s, id, spec, o) // first, because it creates the sources of mounts
	if err != nil {
		return runtime.Started{}, err
	}
	env, err := d.prepareEnv(ctx, s, id, spec, o)
	if err != nil {
		return runtime.Started{}, err
	}
	env.pod = podOpts
	so, err := specOpts(spec, o, ic, env)
	if err != nil {
		return runtime.Started{}, err
	}
	runcOptions := &runcopts.Options{BinaryName: d.cfg.RuncPath}
	var warnings []string
	warn := func(text string) { warnings = append(warnings, text) }
	devices, err := hostcdi.Resolve(d.cdiDirs, spec, warn)
	if err != nil {
		return runtime.Started{}, err
	}
	so = append(so, d.withVolumes(spec, o, warn)) // before an empty volume is given to the task's user
	so = append(so, devices.WithMounts, d.withImageFiles(spec, ic.User, o), devices.WithRest)
	so = append(so, d.withReadOnlyLogs(s, spec.Dirs.Alloc))
	so = append(so, d.withImageVolumes(s, spec, ic.Volumes, o.ReadOnly, warn), d.withPropagation(s))
	so = append(so, withImageCheck(img), withExposedPorts(ic.ExposedPorts))
	if spec.Secret {
		so = append(so, d.withholdSecrets(id))
		runcOptions.BinaryName = filepath.Join(d.secretsDir(id), companion.RuncName)
	}
	labels := d.labels(spec, o, ic)
	if !d.lacksVerifiedGrant(img, o.ImageUser.Tenant) {
		labels[labelImageCheck] = imageValid
	}
	cc, err := d.createContainer(ctx, s, id, img,
		client.WithRuntime(runtimeName, runcOptions), client.WithContainerLabels(labels),
		client.WithNewSpec(so...))
	if err != nil {
		return runtime.Started{}, images.WrapDaemonError(err, "create container %s", id)
	}
	defer d.creating.begin(id, spec.Cgroup)()
	streams, err := d.taskIO(id, spec, o)
	if err != nil {
		return runtime.Started{}, err
	}
	task, err := newTask(ctx, cc, streams)
	if err != nil {
		return runtime.Started{}, images.WrapDaemonError(err, "create task of container %s", id)
	}
	if err := d.unstage(s, id); err != nil { // the container now has its own mounts
		return runtime.Started{}, err
	}
	if err := d.startTask(ctx, spec.ID, cc, task); err != nil {
		return runtime.Started{}, images.WrapDaemonError(err, "start container %s", id)
	}
	d.hold(s, id)
	return runtime.Started{PID: int(task.Pid()), StartedAt: time.Now(), Warning: strings.Join(warnings, "; "),
		ExposedPort: lowestTCPPort(ic.ExposedPorts)}, nil
}

// startTask starts the program of a created task.
func (d *Driver) startTask(ctx context.Context, id runtime.TaskID, cc client.Container, task client.Task) error {
	// The process may run before the response arrives. If a stopping agent canceled the request, the cleanup would kill
	// the process without a grace period.
	request, cancel := context.WithTimeout(context.WithoutCancel(ctx), createTimeout)
	defer cancel()
	if _, err := cc.SetLabels(request, map[string]string{labelUnstarted: ""}); err != nil {
		return err
	}

	err := task.Start(request)
	if err != nil && images.IsDaemonUnavailable(err) {
		return d.startResult(ctx, id, err)
	}
	return err
}

// newTask creates a container's task. It retries while the daemon is cleaning up after a dead shim or after the request
// of a dead agent, when the daemon reports the old task as not found but rejects a new one with the same name.
func newTask(ctx context.Context, cc client.Container, logs cio.Creator) (client.Task, error) {
	backoff := pause.Backoff{Initial: 20 * time.Millisecond}
	for attempt := 0; ; attempt++ {
		task, err := createTask(ctx, cc, logs)
		if err == nil || !isNameInUse(err, cc.ID()) {
			return task, err
		}
		if attempt == deleteAttempts {
			return nil, unavailable(err) // not the task's failure
		}
		if err := backoff.Wait(ctx); err != nil {
			return nil, err
		}
	}
}

// isNameInUse reports whether an earlier task, its bundle or runc's state prevents the creation of a task. The daemon
// and runc have no error codes for the last two.
func isNameInUse(err error, id string) bool {
	signs := []string{"/" + id + ": file exists", "container with id exists", "container with given ID already exists"}
	return errdefs.IsAlreadyExists(err) ||
		slices.ContainsFunc(signs, func(sign string) bool { return strings.Contains(err.Error(), sign) })
}

// createTask lets the daemon finish the request even if ctx is canceled, unless that takes longer than createGrace. A
// canceled request kills runc, and the daemon's cleanup would then run concurrently with the container's removal.
func createTask(ctx context.Context, cc client.Container, logs cio.Creator) (client.Task, error) {
	request, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		_ = pause.For(request, createGrace) // ends early when createTask returns
		cancel()
	})()

	task, err := cc.NewTask(request, logs)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return task, err
}

// options decodes a task's config block and checks it against the node's policy.
func (d *Driver) options(spec runtime.TaskSpec) (taskconfig.Options, error) {
	o, err := taskconfig.Decode(spec.Config)
	if err != nil {
		return o, err
	}
	if spec.Idle { // the image may have neither a shell nor sleep
		o.Init = true
		o.Entrypoint, o.Command, o.Args = []string{companion.IdleArg}, "", nil
	}
	for _, p := range o.CheckNetwork(spec.NetNS != "") {
		return o, fmt.Errorf("%w: %w", runtime.ErrNotRetryable, p)
	}
	o.ImageUser, o.LocalFiles = taskconfig.ImageUser(spec.ImageUser), spec.LocalFiles
	return o, taskconfig.Policy(d.cfg.Policy).Check(o)
}

// prepareEnv determines what the node and the daemon support, and creates the files and mounts that the container needs
// besides its image.
func (d *Driver) prepareEnv(ctx context.Context, s *session, id string, spec runtime.TaskSpec,
	o taskconfig.Options) (nodeEnv, error) {
	env := nodeEnv{seccomp: d.runc(ctx).seccomp, policy: taskconfig.Policy(d.cfg.Policy), pids: d.cfg.Pids,
		swap: hasSwapLimit(cgroupRoot), cgroup2: cgroups.Mode() == cgroups.Unified}
	pid, err := peerPID(s.address)
	if err != nil {
		return env, fmt.Errorf("find the process of containerd at %s: %w", s.address, err)
	}
	var files unix.Rlimit
	if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, nil, &files); err != nil {
		return env, fmt.Errorf("read limits of containerd (process %d): %w", pid, err)
	}
	env.maxFiles = files.Max
	if env.netNS, err = d.taskNetNS(ctx, pid, spec, o); err != nil {
		return env, err
	}
	var warning error
	if env.appArmor, warning, err = d.appArmor.profileFor(ctx, o); err != nil {
		return env, err
	}
	if warning != nil {
		d.log.Warn("starting a container without an AppArmor profile", "container", id, "reason", warning)
	}
	etc, err := d.etcFiles(id, spec, o)
	if err == nil && o.DockerDefaults && !o.ReadOnly {
		err = d.stageWritableEtc(pid, id, etc)
	}
	if err != nil {
		return env, err
	}
	env.mounts = append(taskMounts(spec.Dirs, o), etc...)
	if env.jobMounts, err = d.jobMounts(s, id, spec, o); err != nil {
		return env, err
	}
	err = checkMountedVolumes(pid, env.jobMounts, slices.Collect(maps.Values(spec.VolumeNames.Mounted)))
	if err == nil {
		err = d.stageSubPaths(pid, id, spec.Volumes, env.jobMounts)
	}
	if err == nil {
		err = createNestedMountPoints(spec, o, env.jobMounts)
	}
	if err != nil || !o.Init {
		return env, err
	}
	self, err := d.initMount(env.jobMounts)
	env.init = []string{self.Destination}
	env.mounts = append(env.mounts, self)
	return env, err
}

// labels returns the container's labels. The driver's identifying labels override the job's.
func (d *Driver) labels(spec runtime.TaskSpec, o taskconfig.Options, ic ocispec.ImageConfig) map[string]string {
	l := map[string]string{}
	maps.Copy(l, o.Labels)
	if ic.StopSignal != "" {
		l[client.StopSignalLabel] = ic.StopSignal
	}
	maps.Copy(l, spec.Labels)
	l[runtime.LabelExposedPort] = fmt.Sprint(lowestTCPPort(ic.ExposedPorts))
	l[runtime.LabelNode] = d.cfg.NodeID
	l[runtime.LabelAlloc] = spec.ID.AllocID
	l[runtime.LabelTask] = spec.ID.Task
	if cluster := d.cfg.ClusterID(); cluster != "" {
		l[runtime.LabelCluster] = cluster
	}
	l[labelLayerCounts], l[labelUnstarted] = "true", "true"
	l[labelBoot], l[labelSpec] = d.bootID, specHash(spec)
	return l
}

// explainStart translates errors of runc and containerd that a retry would not fix, such as a missing program or user.
// The strings it matches are theirs.
func explainStart(err error, spec runtime.TaskSpec, o taskconfig.Options) error {
	if errors.Is(err, runtime.ErrNotRetryable) {
		return err
	}
	// runc: … unable to start container process: exec: "x": executable file not found in $PATH: unknown
	m := regexp.MustCompile(`exec: "((?:[^"\\]|\\.)*)": (.*)$`).FindStringSubmatch(err.Error())
	if m != nil {
		// A whole command line was given as the program. Its arguments may be passwords, which err repeats.
		if end := regexp.MustCompile(`[ =]|\\[nt"]`).FindStringIndex(m[1]); end != nil {
			return fmt.Errorf("command %q cannot be run in image %s; give the program and each argument as separate "+
				"words: %w", m[1][:end[0]]+" ...", o.Image, runtime.ErrNotRetryable)
		}

		reason := strings.TrimSuffix(m[2], ": unknown")
		switch {
		case strings.Contains(reason, "not found"), strings.Contains(reason, "no such file"):
			return fmt.Errorf("command %q not found in image %s: %w: %w", m[1], o.Image, runtime.ErrNotRetryable, err)
		case strings.Contains(reason, "permission denied"), strings.Contains(reason, "is a directory"),
			strings.Contains(reason, "exec format error"):
			return fmt.Errorf("command %q in image %s cannot be run (%s): %w: %w", m[1], o.Image, reason,
				runtime.ErrNotRetryable, err)
		}
	}
	if m := regexp.MustCompile(`unable to find group (\S+)`).FindStringSubmatch(err.Error()); m != nil {
		return fmt.Errorf("config.group_add: group %q not found in image %s: %w: %w", m[1], o.Image,
			runtime.ErrNotRetryable, err)
	}
	if len(o.Devices) > 0 && (strings.Contains(err.Error(), "device path") || strings.Contains(err.Error(),
		"not a device node")) {
		return fmt.Errorf("config.devices: %w: %w", runtime.ErrNotRetryable, err)
	}
	if strings.Contains(err.Error(), "no users found") || strings.Contains(err.Error(), "no groups found") {
		subject := fmt.Sprintf("user %q", spec.User)
		if spec.User == "" {
			subject = "the image's default user"
		}
		return fmt.Errorf("%s not found in image %s: %w: %w", subject, o.Image, runtime.ErrNotRetryable, err)
	}
	return err
}

// startedAt returns the start time of a process from /proc, or zero if it does not exist.
func startedAt(pid int) time.Time {
	start, _, err := processStart(pid)
	if err != nil {
		return time.Time{}
	}
	b, err := os.ReadFile("/proc/stat")
	if err != nil {
		return time.Time{}
	}
	for line := range strings.Lines(string(b)) {
		var boot int64
		if _, err := fmt.Sscanf(line, "btime %d", &boot); err == nil {
			const ticksPerSecond = 100 // USER_HZ, on every architecture that Go supports on Linux
			return time.Unix(boot, 0).Add(time.Duration(start) * time.Second / ticksPerSecond)
		}
	}
	return time.Time{}
}
