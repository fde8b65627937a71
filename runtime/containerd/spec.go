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

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

const (
	defaultPids  = 4096
	oomScore     = 200    // under memory pressure the kernel kills tasks before the agent and the daemons
	openFiles    = 65536  // soft limit; containerd's 1024 is too low for servers
	maxOpenFiles = 524288 // hard limit
	defaultPath  = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	// groupAnnotation makes the containers of one allocation share a shim.
	groupAnnotation = "io.containerd.runc.v2.group"
)

// nodeEnv holds the properties of the node that a container's spec depends on.
type nodeEnv struct {
	netNS     string // path; "" means the daemon's own
	seccomp   bool   // whether runc can filter system calls
	swap      bool   // whether the kernel can limit memory and swap together
	cgroup2   bool   // whether the node has cgroup v2
	maxFiles  uint64 // the daemon's hard limit on open files
	pids      int64  // the node's default process limit; 0 means defaultPids
	policy    taskconfig.Policy
	mounts    []specs.Mount // mounts that every task has
	jobMounts []specs.Mount // mounts that the job requests
	init      []string      // command prefix that runs the init; nil means no init

	appArmor string // profile; "" means none

	pod []oci.SpecOpts // see joinPod
}

// specOpts translates a task into containerd's OCI spec options, in the order in which they must be applied.
func specOpts(spec runtime.TaskSpec, o taskconfig.Options, ic ocispec.ImageConfig,
	env nodeEnv) ([]oci.SpecOpts, error) {
	args := processArgs(o, ic)
	if len(args) == 0 {
		return nil, fmt.Errorf("%w: image %s has no default command; set config.command", runtime.ErrNotRetryable,
			o.Image)
	}
	opts := []oci.SpecOpts{
		oci.WithProcessArgs(append(env.init, args...)...),
		oci.WithEnv(dockerEnv(o)),
		oci.WithEnv(ic.Env),
		withEnv(spec.Env),
		oci.WithProcessCwd(cmp.Or(o.WorkDir, path.Join("/", ic.WorkingDir))),
		oci.WithoutRunMount, // images have files in /run
		oci.WithMounts(env.mounts),
		oci.WithHostname(hostname(o)),
		oci.WithRlimit(&specs.POSIXRlimit{Type: "RLIMIT_NOFILE", Soft: min(openFiles, env.maxFiles),
			Hard: min(maxOpenFiles, env.maxFiles)}),
		withOOMScore(o),
	}
	if o.ReadOnly {
		opts = append(opts, oci.WithRootFSReadonly())
	}
	opts = append(opts, limitOpts(spec, o, env)...)
	opts = append(opts, isolationOpts(spec, o, env)...)
	opts = append(opts, env.pod...)
	opts = append(opts, securityOpts(o, env)...)
	return append(opts, withJobMounts(env.jobMounts)), nil
}

// asUser sets the user from "name" or "name:group", which may be numeric. "root" works even in an image without
// /etc/passwd.
func asUser(user string, o taskconfig.Options) oci.SpecOpts {
	name, _, hasGroup := strings.Cut(user, ":")
	if hasGroup && o.DockerDefaults {
		return oci.WithUser(user)
	}
	if user == "root" {
		return oci.WithAdditionalGIDs(name)
	}
	return oci.Compose(oci.WithUser(user), oci.WithAdditionalGIDs(name))
}

// processArgs returns the container's arguments by Docker's rules. command and args replace the image's Cmd, and the
// job's entrypoint replaces both Entrypoint and Cmd. An entrypoint of [""] removes both, and an empty list keeps Cmd.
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

// withEnv applies the task's environment on top of the image's.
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

func limitOpts(spec runtime.TaskSpec, o taskconfig.Options, env nodeEnv) []oci.SpecOpts {
	pids := int64(defaultPids)
	for _, n := range []int64{env.pids, spec.Limits.Pids, o.PidsLimit} {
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
	if o.MemoryHardMiB < 0 {
		opts = append(opts, withReservation(spec.Limits.MemoryMB<<20), withoutMemoryLimit)
	}
	if env.swap {
		opts = append(opts, withoutSwap)
	}
	opts = append(opts, cpuOpts(spec.Limits.CPUShares, o, env)...)
	opts = append(opts, reservedOpts(spec)...)
	if spec.Cgroup != "" {
		opts = append(opts, oci.WithCgroup(spec.Cgroup))
	}
	for _, u := range o.Ulimit {
		opts = append(opts, oci.WithRlimit(u.Spec()))
	}
	if o.ShmSize > 0 && o.IPCMode != "host" {
		opts = append(opts, oci.WithDevShmSize((o.ShmSize-1)>>10+1))
	}
	return opts
}

func cpuOpts(shares int64, o taskconfig.Options, env nodeEnv) (opts []oci.SpecOpts) {
	if shares > 0 {
		opts = append(opts, oci.WithCPUShares(uint64(max(shares, 2)))) // the kernel's minimum
		if env.cgroup2 {
			opts = append(opts, withWeight(shares))
		}
	}

	switch {
	case o.CPUQuota > 0:
		opts = append(opts, oci.WithCPUCFS(o.CPUQuota, uint64(cmp.Or(o.CPUPeriod, defaultPeriod))))
	case o.CPUHardLimit && shares > 0:
		opts = append(opts, oci.WithCPUCFS(cpuQuota(shares, o.CPUPeriod)))
	}
	return opts
}

const (
	defaultPeriod = 100_000 // the kernel's default, in microseconds
	minQuota      = 1000    // the kernel's minimum
)

// cpuQuota converts CPU shares, at 1024 per core, to a CFS quota and period.
func cpuQuota(shares, period int64) (int64, uint64) {
	if period == 0 {
		period = defaultPeriod
	}
	return max(minQuota, period*shares/1024), uint64(period)
}

// withReservation sets the memory soft limit. It must come after the option that sets the memory limit.
func withReservation(bytes int64) oci.SpecOpts {
	return func(_ context.Context, _ oci.Client, _ *containers.Container, s *oci.Spec) error {
		if bytes > 0 && s.Linux.Resources.Memory != nil {
			s.Linux.Resources.Memory.Reservation = &bytes
		}
		return nil
	}
}

// withWeight sets the cgroup v2 CPU weight directly, because runc's conversion from shares differs between versions.
func withWeight(shares int64) oci.SpecOpts {
	return func(_ context.Context, _ oci.Client, _ *containers.Container, s *oci.Spec) error {
		s.Linux.Resources.Unified = map[string]string{"cpu.weight": strconv.FormatInt(runtime.CPUWeight(shares), 10)}
		return nil
	}
}

// withoutMemoryLimit removes the hard limit and keeps the soft limit.
func withoutMemoryLimit(_ context.Context, _ oci.Client, _ *containers.Container, s *oci.Spec) error {
	if m := s.Linux.Resources.Memory; m != nil {
		m.Limit = nil
	}
	return nil
}

// withoutSwap applies the memory limit to memory and swap together, so that a task cannot grow into the node's disk.
func withoutSwap(_ context.Context, _ oci.Client, _ *containers.Container, s *oci.Spec) error {
	if m := s.Linux.Resources.Memory; m != nil {
		m.Swap = m.Limit
	}
	return nil
}

func isolationOpts(spec runtime.TaskSpec, o taskconfig.Options, env nodeEnv) []oci.SpecOpts {
	var opts []oci.SpecOpts
	switch {
	case o.NetworkMode == "none": // the container gets a new, empty namespace
	case env.netNS != "":
		opts = append(opts, oci.WithLinuxNamespace(specs.LinuxNamespace{Type: specs.NetworkNamespace, Path: env.netNS}))
	default:
		opts = append(opts, oci.WithHostNamespace(specs.NetworkNamespace))
	}
	if o.CgroupNS == "private" || o.CgroupNS == "" && env.cgroup2 {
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
	if all := sysctls(spec, o); len(all) > 0 {
		opts = append(opts, func(_ context.Context, _ oci.Client, _ *containers.Container, s *oci.Spec) error {
			s.Linux.Sysctl = all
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

// hostIPC returns the mounts of the node's shared memory and message queues.
func hostIPC() []specs.Mount {
	var list []specs.Mount
	for _, path := range []string{"/dev/shm", "/dev/mqueue"} {
		if isDir(path) {
			list = append(list, bind(path, path, "rw", "nosuid", "nodev", "noexec"))
		}
	}
	return list
}

// securityOpts returns the options for the process's privileges. The seccomp profile is last, because it depends on the
// capabilities.
func securityOpts(o taskconfig.Options, env nodeEnv) []oci.SpecOpts {
	opts := []oci.SpecOpts{oci.WithCapabilities(env.policy.TaskCaps(o)), oci.WithNoNewPrivileges}
	if o.Security.NewPrivileges || o.Privileged {
		opts = append(opts, oci.WithNewPrivileges)
	}
	for _, dev := range o.Devices {
		opts = append(opts, oci.WithDevices(dev.Host, dev.Container, dev.Permissions))
	}
	if o.Privileged {
		return append(opts, oci.WithPrivileged, oci.WithHostDevices, oci.WithAllDevicesAllowed,
			oci.WithApparmorProfile(env.appArmor))
	}
	if o.Security.UnmaskProc {
		opts = append(opts, oci.WithMaskedPaths(nil), oci.WithReadonlyPaths(nil))
	}
	opts = append(opts, oci.WithApparmorProfile(env.appArmor))
	if env.seccomp && !o.Security.NoSeccomp {
		opts = append(opts, seccomp.WithDefaultProfile())
	}
	return opts
}

// imageConfig reads the config of an image.
func imageConfig(ctx context.Context, img client.Image) (ocispec.ImageConfig, error) {
	desc, err := img.Config(ctx)
	if err != nil {
		return ocispec.ImageConfig{}, images.WrapDaemonError(err, "read configuration of image %s", img.Name())
	}
	b, err := content.ReadBlob(ctx, img.ContentStore(), desc)
	if err != nil {
		return ocispec.ImageConfig{}, images.WrapDaemonError(err, "read configuration of image %s", img.Name())
	}
	var parsed ocispec.Image
	if err := json.Unmarshal(b, &parsed); err != nil {
		return ocispec.ImageConfig{}, errors.Join(runtime.ErrNotRetryable,
			fmt.Errorf("read configuration of image %s: %w", img.Name(), err))
	}
	return parsed.Config, nil
}

// reservedOpts returns the options for what the scheduler reserved for the task: cores, devices and a memory soft
// limit.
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
