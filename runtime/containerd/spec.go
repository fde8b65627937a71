package containerd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/contrib/seccomp"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/pkg/oci"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/daemonerr"
	"github.com/drover-io/drover/runtime/containerd/internal/taskconfig"
)

const (
	defaultPids  = 4096
	oomScore     = 200    // under memory pressure the kernel takes tasks before the agent and the daemons
	openFiles    = 65536  // soft limit; containerd's 1024 is too few for servers
	maxOpenFiles = 524288 // hard limit
	defaultPath  = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	// groupAnnotation makes the containers of one alloc share one shim.
	groupAnnotation = "io.containerd.runc.v2.group"
)

// place is what a container's specification needs to know of the node.
type place struct {
	netNS   string // path; "" means the daemon's own
	seccomp bool   // whether runc can filter system calls
	swap    bool   // whether the kernel can bound memory and swap together
	cgroup2 bool   // whether the node has cgroup v2
	files   uint64 // how many files a process of the daemon may open at most
	pids    int64  // the node's default; 0 means ours
	policy  taskconfig.Policy
	mounts  []specs.Mount // that every task has
	asked   []specs.Mount // that the job wants
	init    []string      // what runs the task's command; nil means nothing does

	appArmor string // profile; "" means none
}

// specOpts translates a task into containerd's options for the OCI specification, in the order in which they must be
// applied.
func specOpts(spec runtime.TaskSpec, o taskconfig.Options, ic ocispec.ImageConfig,
	at place) ([]oci.SpecOpts, error) {
	args := processArgs(o, ic)
	if len(args) == 0 {
		return nil, fmt.Errorf("%w: image %s has no command of its own; set config.command", runtime.ErrNotRetryable,
			o.Image)
	}
	opts := []oci.SpecOpts{
		oci.WithProcessArgs(append(at.init, args...)...),
		oci.WithEnv(ic.Env),
		withEnv(spec.Env),
		oci.WithProcessCwd(cmp.Or(o.WorkDir, path.Join("/", ic.WorkingDir))),
		asUser(cmp.Or(spec.User, ic.User, "root")),
		oci.WithoutRunMount, // images keep things there
		oci.WithMounts(at.mounts),
		oci.WithHostname(hostname(o)),
		oci.WithRlimit(&specs.POSIXRlimit{Type: "RLIMIT_NOFILE", Soft: min(openFiles, at.files),
			Hard: min(maxOpenFiles, at.files)}),
		withOOMScore(o),
	}
	if len(o.GroupAdd) > 0 {
		opts = append(opts, oci.WithAppendAdditionalGroups(o.GroupAdd...))
	}
	if o.ReadOnly {
		opts = append(opts, oci.WithRootFSReadonly())
	}
	opts = append(opts, limitOpts(spec, o, at)...)
	opts = append(opts, isolationOpts(spec, o, at)...)
	opts = append(opts, rightOpts(o, at)...)
	return append(opts, withJobMounts(at.asked), giveFiles(spec)), nil
}

// asUser takes "name", "name:group" and their numbers. An image without users has root, as number 0.
func asUser(user string) oci.SpecOpts {
	name, _, _ := strings.Cut(user, ":")
	if user == "root" {
		return oci.WithAdditionalGIDs(name)
	}
	return oci.Compose(oci.WithUser(user), oci.WithAdditionalGIDs(name))
}

// processArgs follows Docker: command and args together replace the image's Cmd, and an entrypoint of the job drops
// both of the image's. [""] is none; an empty list leaves the Cmd.
func processArgs(o taskconfig.Options, ic ocispec.ImageConfig) []string {
	entry, cmd := ic.Entrypoint, ic.Cmd
	switch {
	case slices.Equal(o.Entrypoint, []string{""}):
		entry, cmd = nil, nil
	case len(o.Entrypoint) > 0:
		entry, cmd = o.Entrypoint, nil
	case o.HasEntrypoint:
		entry = nil
	}
	if o.Command != "" || len(o.Args) > 0 {
		cmd = nil
		if o.Command != "" {
			cmd = append(cmd, o.Command)
		}
		cmd = append(cmd, o.Args...)
	}
	return append(append([]string(nil), entry...), cmd...)
}

// withEnv puts the task's environment over the image's.
func withEnv(env map[string]string) oci.SpecOpts {
	list := make([]string, 0, len(env))
	for _, k := range slices.Sorted(maps.Keys(env)) {
		list = append(list, k+"="+env[k])
	}
	return func(ctx context.Context, c oci.Client, cc *containers.Container, s *oci.Spec) error {
		if err := oci.WithEnv(list)(ctx, c, cc, s); err != nil {
			return err
		}
		for _, kv := range s.Process.Env {
			if strings.HasPrefix(kv, "PATH=") {
				return nil
			}
		}
		s.Process.Env = append(s.Process.Env, defaultPath)
		return nil
	}
}

func withOOMScore(o taskconfig.Options) oci.SpecOpts {
	score := oomScore
	if o.HasOOMScore {
		score = o.OOMScoreAdj
	}
	return func(_ context.Context, _ oci.Client, _ *containers.Container, s *oci.Spec) error {
		s.Process.OOMScoreAdj = &score
		return nil
	}
}

// giveFiles gives the task's own files to the user that it runs as, whom only the image knows by name. Nobody else may
// look.
func giveFiles(spec runtime.TaskSpec) oci.SpecOpts {
	return func(_ context.Context, _ oci.Client, _ *containers.Container, s *oci.Spec) error {
		return runtime.Give(spec, int(s.Process.User.UID), int(s.Process.User.GID))
	}
}

func hostname(o taskconfig.Options) string {
	if o.Hostname != "" {
		return o.Hostname
	}
	name, err := os.Hostname()
	if err != nil {
		return "localhost"
	}
	return name
}

func limitOpts(spec runtime.TaskSpec, o taskconfig.Options, at place) []oci.SpecOpts {
	pids := int64(defaultPids)
	for _, n := range []int64{at.pids, spec.Limits.Pids, o.PidsLimit} {
		if n > 0 {
			pids = n
		}
	}
	opts := []oci.SpecOpts{oci.WithPidsLimit(pids)}
	if mb := spec.Limits.MemoryMB; mb > 0 && mb < math.MaxInt64>>20 {
		opts = append(opts, oci.WithMemoryLimit(uint64(mb)<<20))
	}
	if hard := o.MemoryHardMiB; hard > 0 {
		opts = append(opts, oci.WithMemoryLimit(uint64(hard)<<20), withReservation(spec.Limits.MemoryMB<<20))
	}
	if at.swap {
		opts = append(opts, withoutSwap)
	}
	if shares := spec.Limits.CPUShares; shares > 0 {
		opts = append(opts, oci.WithCPUShares(uint64(max(shares, 2)))) // the kernel's smallest
		if at.cgroup2 {
			opts = append(opts, withWeight(shares))
		}
		if o.CPUHardLimit {
			opts = append(opts, oci.WithCPUCFS(cpuQuota(shares, o.CPUPeriod)))
		}
	}
	opts = append(opts, reservedOpts(spec)...)
	if spec.Cgroup != "" {
		opts = append(opts, oci.WithCgroup(spec.Cgroup))
	}
	for _, u := range o.Ulimit {
		opts = append(opts, oci.WithRlimit(u.Spec()))
	}
	if o.ShmSize > 0 {
		opts = append(opts, oci.WithDevShmSize(max(1, o.ShmSize>>10)))
	}
	return opts
}

const (
	defaultPeriod = 100_000 // microseconds, the kernel's
	minQuota      = 1000    // the kernel's
)

// cpuQuota turns a weight of 1024 per core into time per period.
func cpuQuota(shares, period int64) (int64, uint64) {
	if period == 0 {
		period = defaultPeriod
	}
	return max(minQuota, period*shares/1024), uint64(period)
}

// withReservation is what the kernel tries to leave a task when memory is short. It comes after a memory limit.
func withReservation(bytes int64) oci.SpecOpts {
	return func(_ context.Context, _ oci.Client, _ *containers.Container, s *oci.Spec) error {
		if bytes > 0 && s.Linux.Resources.Memory != nil {
			s.Linux.Resources.Memory.Reservation = &bytes
		}
		return nil
	}
}

// withWeight says the weight of cgroup v2 itself: runc makes one of the shares by a formula that its versions change.
func withWeight(shares int64) oci.SpecOpts {
	return func(_ context.Context, _ oci.Client, _ *containers.Container, s *oci.Spec) error {
		s.Linux.Resources.Unified = map[string]string{"cpu.weight": strconv.FormatInt(runtime.CPUWeight(shares), 10)}
		return nil
	}
}

// withoutSwap makes the memory limit one of memory and swap together: a task must not grow into the node's disk.
func withoutSwap(_ context.Context, _ oci.Client, _ *containers.Container, s *oci.Spec) error {
	if m := s.Linux.Resources.Memory; m != nil {
		m.Swap = m.Limit
	}
	return nil
}

func isolationOpts(spec runtime.TaskSpec, o taskconfig.Options, at place) []oci.SpecOpts {
	var opts []oci.SpecOpts
	switch {
	case o.NetworkMode == "none": // the namespace is the container's own
	case at.netNS != "":
		opts = append(opts, oci.WithLinuxNamespace(specs.LinuxNamespace{Type: specs.NetworkNamespace, Path: at.netNS}))
	default:
		opts = append(opts, oci.WithHostNamespace(specs.NetworkNamespace))
	}
	if o.CgroupNS == "private" || o.CgroupNS == "" && at.cgroup2 {
		opts = append(opts, oci.WithLinuxNamespace(specs.LinuxNamespace{Type: specs.CgroupNamespace}))
	}
	if o.PIDMode == "host" {
		opts = append(opts, oci.WithHostNamespace(specs.PIDNamespace))
	}
	if o.UTSMode == "host" {
		opts = append(opts, oci.WithHostNamespace(specs.UTSNamespace), oci.WithHostname(""))
	}
	switch o.IPCMode {
	case "host":
		opts = append(opts, oci.WithHostNamespace(specs.IPCNamespace), oci.WithoutMounts("/dev/shm", "/dev/mqueue"),
			oci.WithMounts(hostIPC()))
	case "none":
		opts = append(opts, oci.WithoutMounts("/dev/shm"))
	}
	if len(o.Sysctl) > 0 {
		opts = append(opts, func(_ context.Context, _ oci.Client, _ *containers.Container, s *oci.Spec) error {
			s.Linux.Sysctl = o.Sysctl
			return nil
		})
	}
	if spec.Group != "" {
		opts = append(opts, oci.WithAnnotations(map[string]string{groupAnnotation: spec.Group}))
	}
	if o.TTY {
		opts = append(opts, oci.WithTTY)
	}
	return opts
}

// hostIPC are the node's shared memory and message queues.
func hostIPC() []specs.Mount {
	var list []specs.Mount
	for _, path := range []string{"/dev/shm", "/dev/mqueue"} {
		if isDir(path) {
			list = append(list, bind(path, path, "rw", "nosuid", "nodev", "noexec"))
		}
	}
	return list
}

// rightOpts say what the process may do. The filter of system calls is last: it depends on the capabilities.
func rightOpts(o taskconfig.Options, at place) []oci.SpecOpts {
	opts := []oci.SpecOpts{oci.WithCapabilities(at.policy.TaskCaps(o)), oci.WithNoNewPrivileges}
	if o.Security.NewPrivileges || o.Privileged {
		opts = append(opts, oci.WithNewPrivileges)
	}
	for _, dev := range o.Devices {
		opts = append(opts, oci.WithDevices(dev.Host, dev.Container, dev.Permissions))
	}
	if o.Privileged {
		return append(opts, oci.WithPrivileged, oci.WithHostDevices, oci.WithAllDevicesAllowed,
			oci.WithApparmorProfile(at.appArmor))
	}
	if o.Security.AllOfProc {
		opts = append(opts, oci.WithMaskedPaths(nil), oci.WithReadonlyPaths(nil))
	}
	opts = append(opts, oci.WithApparmorProfile(at.appArmor))
	if at.seccomp && !o.Security.AnySyscall {
		opts = append(opts, seccomp.WithDefaultProfile())
	}
	return opts
}

// imageConfig reads the image's own configuration.
func imageConfig(ctx context.Context, img client.Image) (ocispec.ImageConfig, error) {
	desc, err := img.Config(ctx)
	if err != nil {
		return ocispec.ImageConfig{}, daemonerr.Wrap(err, "read configuration of image %s", img.Name())
	}
	b, err := content.ReadBlob(ctx, img.ContentStore(), desc)
	if err != nil {
		return ocispec.ImageConfig{}, daemonerr.Wrap(err, "read configuration of image %s", img.Name())
	}
	var parsed ocispec.Image
	if err := json.Unmarshal(b, &parsed); err != nil {
		return ocispec.ImageConfig{}, errors.Join(runtime.ErrNotRetryable,
			fmt.Errorf("read configuration of image %s: %w", img.Name(), err))
	}
	return parsed.Config, nil
}

// reservedOpts are what the plan gave the task by name: cores, devices, and memory that it is sure of beside what it
// may grow to.
func reservedOpts(spec runtime.TaskSpec) []oci.SpecOpts {
	var opts []oci.SpecOpts
	if len(spec.Limits.Cores) > 0 {
		opts = append(opts, oci.WithCPUs(runtime.FormatCores(spec.Limits.Cores)))
	}
	if mb := spec.Limits.MemorySoftMB; mb > 0 && mb < math.MaxInt64>>20 {
		opts = append(opts, withReservation(mb<<20))
	}
	for _, d := range spec.Devices {
		opts = append(opts, oci.WithDevices(d.Path, d.Path, d.Permissions))
	}
	return opts
}
