package soak

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/model/soak/jobgen"
	"github.com/drover-io/drover/state"
)

// eachTask returns a rule's check that applies to every running task.
func eachTask(check func(*outcome, runningTask) error) func(context.Context, *outcome) error {
	return func(_ context.Context, o *outcome) error {
		for _, t := range o.tasks {
			if err := check(o, t); err != nil {
				return fmt.Errorf("task %s of %s: %w", t.task(), o.describe(t.Process), err)
			}
		}
		return nil
	}
}

// hostname returns the host name of a task whose group has a subdomain.
func (t runningTask) hostname() string { return fmt.Sprintf("m-%.8s", t.allocID()) }

// volumePath returns the path at which this program finds a file in the volumes of a task.
func (t runningTask) volumePath(name string) string {
	name = t.spec.MountPoint(name)
	if !path.IsAbs(name) {
		name = path.Join(t.Env["NOMAD_TASK_DIR"], "..", name)
	}
	return t.Path(name)
}

// volumeGroup returns a group to which the agents may give files. In virtual time, they have this program's rights.
func volumeGroup() int {
	if os.Geteuid() != 0 {
		return os.Getegid()
	}
	return 3000
}

func environmentIsSet(_ *outcome, t runningTask) error {
	if got, want := t.Env["DROVER_ALLOC_IP"], t.IP(); want != "" && got != want {
		return fmt.Errorf("DROVER_ALLOC_IP is %q, want %q", got, want)
	}
	if got, want := t.Env["LITERAL"], "${RELEASE} "+t.allocID(); t.spec.Literal && got != want {
		return fmt.Errorf("LITERAL is %q, want %q", got, want)
	}
	return nil
}

// secretIsDelivered checks that a task has exactly the files and environment variables of its secret block.
func secretIsDelivered(o *outcome, t runningTask) error {
	var got []string
	for name, value := range t.Env {
		if strings.HasPrefix(name, "ITEM_") {
			got = append(got, name+"="+value)
		}
	}

	dir := t.Path(path.Join(t.Env["NOMAD_SECRETS_DIR"], "items"))
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		info, statErr := e.Info()
		text, err := os.ReadFile(path.Join(dir, e.Name()))
		if err := errors.Join(statErr, err); err != nil {
			return err
		}
		got = append(got, fmt.Sprintf("%s:%o:%s", e.Name(), info.Mode(), text))
	}

	mode, value := "400", o.site.Namespace
	if o.kernel != nil && t.group.IsPod() && t.spec.Driver == "docker" { // pod.fs_group may read them
		mode = "440"
	}
	return sameItems(got, map[jobgen.Secret][]string{
		jobgen.AllFiles:    {"empty:" + mode + ":", "value:" + mode + ":" + value},
		jobgen.RenamedFile: {"renamed:640:" + value},
		jobgen.AllEnv:      {"ITEM_empty=", "ITEM_value=" + value},
	}[t.spec.Secret])
}

// initTasksRanInOrder checks the first run of each init task. They run again after a reboot.
func initTasksRanInOrder(_ *outcome, t runningTask) error {
	text, err := os.ReadFile(t.Path(path.Join(t.Env["NOMAD_ALLOC_DIR"], "data", "order")))
	var got []string
	for name := range strings.FieldsSeq(string(text)) {
		if !slices.Contains(got, name) {
			got = append(got, name)
		}
	}

	if want := t.group.InitTasks(); !slices.Equal(got, want) {
		return errors.Join(fmt.Errorf("the init tasks ran in the order %q, want %q", got, want), err)
	}
	return nil
}

// volumeSettingsApply checks volume.group and volume_mount.sub_path.
func volumeSettingsApply(o *outcome, t runningTask) error {
	for _, name := range t.group.Volumes {
		root, err := os.Stat(t.volumePath(name))
		if err != nil {
			return err
		}

		const groupMode = fs.ModeSetgid | 0o070
		gid := int(root.Sys().(*syscall.Stat_t).Gid)
		isGroupOwned := gid == o.site.VolumeGroup && root.Mode()&groupMode == groupMode
		if t.group.GroupOwned && !isGroupOwned {
			return fmt.Errorf("volume %s has group %d and mode %s", name, gid, root.Mode())
		}

		inVolume, volumeErr := os.Stat(t.volumePath(name + "/sub/path"))
		mounted, err := os.Stat(t.volumePath(name + "-sub"))
		if t.spec.SubPath && !os.SameFile(inVolume, mounted) {
			return errors.Join(fmt.Errorf("the sub_path of volume %s is not mounted", name), volumeErr, err)
		}
	}
	return nil
}

// containerSettingsApply checks /etc/hosts and the memory limit of a real container.
func containerSettingsApply(o *outcome, t runningTask) error {
	if o.kernel == nil || t.spec.Driver != "docker" {
		return nil
	}

	hosts, err := os.ReadFile(t.Path("/etc/hosts"))
	entry := fmt.Sprintf("%s %s.%s.%s.svc.cluster.local", t.IP(), t.hostname(), t.group.Subdomain, o.site.Namespace)
	if t.group.Subdomain != "" && !strings.Contains(strings.ReplaceAll(string(hosts), "\t", " "), entry) {
		return errors.Join(fmt.Errorf("/etc/hosts lacks %q:\n%s", entry, hosts), err)
	}

	if err := unix.Access(t.Path("/etc/hosts"), unix.W_OK); t.spec.AsInDocker && err != nil {
		return fmt.Errorf("/etc/hosts is not writable despite docker_defaults: %w", err)
	}

	text, err := os.ReadFile(t.Path("/sys/fs/cgroup/memory.max"))
	if errors.Is(err, fs.ErrNotExist) {
		text, err = os.ReadFile(t.Path("/sys/fs/cgroup/memory/memory.limit_in_bytes"))
	}
	limit := strings.TrimSpace(string(text))
	if isUnlimited := limit == "max" || atoiOrZero(limit) > 1<<60; isUnlimited != t.spec.Unlimited {
		return errors.Join(fmt.Errorf("the memory limit is %q", limit), err)
	}
	return nil
}

// containerMountsApply checks mount_task_dirs and tmpfs_options.exec in a real container.
func containerMountsApply(o *outcome, t runningTask) error {
	if o.kernel == nil {
		return nil
	}

	for _, dir := range []string{"/alloc", "/local", "/secrets"} {
		if _, err := os.Stat(t.Path(dir)); t.spec.NoTaskDirs && !errors.Is(err, fs.ErrNotExist) {
			return errors.Join(fmt.Errorf("%s exists despite mount_task_dirs = false", dir), err)
		}
	}
	if t.spec.Tmpfs == "" {
		return nil
	}

	var mount unix.Statfs_t
	err := unix.Statfs(t.Path(jobgen.TmpfsPath), &mount)
	allowsExec := mount.Flags&unix.ST_NOEXEC == 0
	if mount.Type != unix.TMPFS_MAGIC || allowsExec != (t.spec.Tmpfs == "exec") {
		return errors.Join(fmt.Errorf("the tmpfs has type %#x and flags %#x", mount.Type, mount.Flags), err)
	}
	return nil
}

// resolve returns the addresses of a name in the trial's namespace, and checks that its Kubernetes forms agree.
func (t *trial) resolve(ctx context.Context, node int, name string) ([]string, error) {
	name += "." + t.site.Namespace
	want, err := t.cluster.Resolve(ctx, node, name+".drover.internal.")
	if len(want) == 0 { // the other forms would be forwarded
		return nil, err
	}

	for _, form := range []string{name + ".svc.", name + ".svc.cluster.local."} {
		got, err := t.cluster.Resolve(ctx, node, form)
		if err := errors.Join(err, sameItems(got, want)); err != nil {
			return nil, fmt.Errorf("%s: %w", form, err)
		}
	}
	return want, nil
}

// publishes reports whether a service block includes the allocation of a task.
func (o *outcome) publishes(s *jobgen.Service, t runningTask) bool {
	return s.PublishNotReady || t.allocID() != o.unready
}

// checkHeadless checks that a headless service resolves to its allocations, and a host name to one of them.
// As in Kubernetes, the host name of a pod resolves only in its subdomain.
func (o *outcome) checkHeadless(ctx context.Context, node int, name string) error {
	want := map[string][]string{name: nil}
	for _, t := range o.tasks {
		if !slices.ContainsFunc(t.group.Services, func(s *jobgen.Service) bool {
			return s.Name == name && o.publishes(s, t) && t.group.Provider(s) == t.spec
		}) {
			continue
		}

		if !slices.Contains(want[name], t.IP()) {
			want[name] = append(want[name], t.IP())
		}

		switch host := t.hostname() + "." + name; {
		case t.group.Subdomain == "":
		case t.group.IsPod() && t.group.Subdomain != name:
			want[host] = nil
		default:
			want[host] = []string{t.IP()}
		}
	}

	for name, addrs := range want {
		got, err := o.resolve(ctx, node, name)
		if err := errors.Join(err, sameItems(got, addrs)); err != nil {
			return fmt.Errorf("addresses of %s: %w", name, err)
		}
	}
	return nil
}

// preStopDelaysExit checks that no task with a pre_stop block exits early in a step.
func preStopDelaysExit(_ context.Context, t *trial) error {
	running := t.processes()
	if t.taken == 1 || time.Since(t.started) >= jobgen.PreStopSleep {
		return nil
	}

	for _, g := range t.steps[t.taken-2].Want.Groups {
		for _, p := range inGroup(t.before, g) {
			if p.Env["PRE_STOP"] != "" && !p.isIn(running) {
				return fmt.Errorf("task %s of %s did not wait for pre_stop", p.task(), t.describe(p))
			}
		}
	}
	return nil
}

func (p Process) isIn(all []Process) bool {
	return slices.ContainsFunc(all, func(o Process) bool { return o.ID == p.ID })
}

// probesAct makes the probes of one task fail after the last step. A liveness probe must restart the task in its
// allocation. A readiness probe must only take the allocation out of its services, until it passes again.
func (t *trial) probesAct(ctx context.Context) error {
	o := &outcome{trial: t, want: t.step().Want}
	if err := findTasks(ctx, o); err != nil {
		return err
	}

	all := o.listeners()
	i := slices.IndexFunc(all, func(l listener) bool {
		isProbed := t.canFail(l.spec, jobgen.Readiness) || t.canFail(l.spec, jobgen.Liveness)
		return isProbed && l.group.Scaling != jobgen.ToZero
	})
	if i < 0 {
		return nil
	}

	l := all[i]
	if err := t.setFailing(ctx, l, true); err != nil {
		return err
	}
	if t.canFail(l.spec, jobgen.Liveness) {
		return t.eventually(ctx, func() error { return t.hasRestarted(l.Process) })
	}

	servicesAgree := func() error {
		if !l.isIn(t.processes()) {
			return fmt.Errorf("%s was stopped for its readiness probe", t.describe(l.Process))
		}
		return servicesReachTheirPorts(ctx, o)
	}
	o.unready = l.allocID()
	if err := t.eventually(ctx, servicesAgree); err != nil {
		return fmt.Errorf("while %s is not ready: %w", t.describe(l.Process), err)
	}

	o.unready = ""
	return errors.Join(t.setFailing(ctx, l, false), t.eventually(ctx, servicesAgree))
}

// canFail reports whether setFailing affects a task's probe. A simulated script has a fixed result.
func (t *trial) canFail(task *jobgen.Task, kind string) bool {
	return task.ProbesHealth(kind) && (task.Probes[kind] != "script" || !t.site.Simulated)
}

func (t *trial) hasRestarted(old Process) error {
	if !slices.ContainsFunc(t.processes(), func(p Process) bool {
		return p.ID != old.ID && p.allocID() == old.allocID() && p.task() == old.task()
	}) {
		return fmt.Errorf("task %s of %s has not restarted for its liveness probe", old.task(), t.describe(old))
	}
	return nil
}

func (t *trial) setFailing(ctx context.Context, l listener, failing bool) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodPut, fmt.Sprint("http://workload/failing/", failing), nil)
	if err != nil {
		return err
	}
	resp, err := t.cluster.FromNode(l.Node, l.addr()).RoundTrip(req)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// timeLimitActs gives a running batch job a short max_run_duration after the last step, which applies in place.
func (t *trial) timeLimitActs(ctx context.Context) error {
	o := &outcome{trial: t, want: t.step().Want}
	if err := findTasks(ctx, o); err != nil || !o.want.Batch() || len(o.tasks) == 0 {
		return err
	}

	if err := t.send(ctx, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		job, _, err := c.Job(ctx, o.want.Name, t.query())
		if err != nil {
			return err
		}
		for i := range job.TaskGroups {
			job.TaskGroups[i].MaxRunDuration = 5 * time.Second
		}
		return errOf(c.RegisterJob(ctx, &api.JobRegisterRequest{Job: job.Job, Pin: api.PinOff}, w))
	}); err != nil {
		return err
	}

	return t.eventually(ctx, func() error {
		err := t.try(ctx, func(ctx context.Context, c *api.Client) (err error) {
			o.allocs, _, err = c.Allocations(ctx, t.query())
			return err
		})
		return errors.Join(err, eachTask(hasTimedOut)(ctx, o))
	})
}

// hasTimedOut checks that a task's allocation has failed and, only with fail_on_timeout, been rescheduled.
func hasTimedOut(o *outcome, t runningTask) error {
	i := slices.IndexFunc(o.allocs, func(a api.AllocListItem) bool { return a.ID == t.allocID() })
	if i < 0 || t.isIn(o.processes()) {
		return errors.New("it is still running, or its allocation is not listed")
	}

	a, want := o.allocs[i], state.ClientFailed
	if a.ClientStatus != want {
		return fmt.Errorf("its allocation is %s (%s), want %s", a.ClientStatus, a.ClientDescription, want)
	}
	if isReplaced := a.NextAllocation != ""; !o.want.PerNode() && isReplaced != t.group.FailOnTimeout {
		return fmt.Errorf("its allocation is %s, and has the replacement %q", want, a.NextAllocation)
	}
	return nil
}
