package exec

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/exec/execinit"
)

// cleanupTimeout limits the cleanup after a failed start, when the caller's context may already be canceled.
const cleanupTimeout = 10 * time.Second

// Start starts the task, or attaches to it if it is already running.
func (d *Driver) Start(ctx context.Context, spec runtime.TaskSpec) (runtime.Started, error) {
	name, err := taskName(spec.ID)
	if err != nil {
		return runtime.Started{}, fmt.Errorf("start task: %w", err)
	}
	defer d.locks.Lock(name)()
	if s, ok, err := d.attach(ctx, name); ok || err != nil {
		return s, err
	}
	req, err := d.newStartRequest(name, spec)
	if err != nil {
		return runtime.Started{}, fmt.Errorf("start task %s: %w", name, err)
	}
	if err := d.destroy(ctx, name); err != nil { // an earlier run of the task, which has exited
		return runtime.Started{}, fmt.Errorf("start task %s: remove its previous run: %w", name, err)
	}
	if u := req.User; u != nil {
		if err := runtime.Give(spec, int(u.UID), int(u.GID)); err != nil {
			return runtime.Started{}, fmt.Errorf("start task %s: %w", name, err)
		}
	}
	s, err := d.launch(ctx, name, spec, req)
	if err != nil {
		cleanupCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		err = errors.Join(err, d.destroy(cleanupCtx, name))
		return runtime.Started{}, fmt.Errorf("start task %s: %w", name, err)
	}
	return s, nil
}

// attach reports whether the task is running. An init whose agent died before sending the go byte exits within moments,
// and one that received it writes the started file. attach waits until it sees either.
func (d *Driver) attach(ctx context.Context, name string) (runtime.Started, bool, error) {
	t, err := d.load(name)
	if errors.Is(err, runtime.ErrNotFound) {
		return runtime.Started{}, false, nil
	}
	if err != nil {
		return runtime.Started{}, false, fmt.Errorf("start task %s: %w", name, err)
	}
	p := t.process()
	if p == nil {
		return runtime.Started{}, false, nil
	}
	defer p.close()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		_, exited := t.exit()
		if _, ok := t.started(); ok && !exited {
			return runtime.Started{PID: t.hostPID(), StartedAt: time.Unix(0, t.rec.StartedAt), Attached: true}, true,
				nil
		}
		if p.exited() {
			return runtime.Started{}, false, nil
		}
		select {
		case <-ctx.Done():
			return runtime.Started{}, false, fmt.Errorf("start task %s: %w", name, context.Cause(ctx))
		case <-tick.C:
		}
	}
}

// newStartRequest validates the task's configuration and builds the request for init.
func (d *Driver) newStartRequest(name string, spec runtime.TaskSpec) (execinit.StartRequest, error) {
	c, err := taskconfig.DecodeExec(spec.Config)
	if err != nil {
		return execinit.StartRequest{}, err
	}
	if err := d.cfg.Policy.check(spec); err != nil {
		return execinit.StartRequest{}, err
	}
	req, err := d.baseRequest(name, spec)
	if err != nil {
		return execinit.StartRequest{}, err
	}
	if spec.Idle {
		c.Command, c.Args = "/bin/sleep", []string{"2147483647"}
	}
	req.Args = append([]string{c.Command}, c.Args...)
	if d.mode.namespaces && d.cfg.DataDir != "" {
		req.Hide = d.cfg.DataDir
		req.Keep = outermostBelow(d.cfg.DataDir, req.Dir, spec.Dirs.Alloc, spec.Dirs.Local, spec.Dirs.Secrets)
	}
	if err := d.prepareVolumes(&req, spec); err != nil {
		return execinit.StartRequest{}, err
	}
	if req.Command, err = findCommand(c.Command, req.Dir, spec.Dirs.Local, req.Env); err != nil {
		return execinit.StartRequest{}, err
	}
	if req.Hide != "" && isBelow(req.Command, req.Hide) && !slices.ContainsFunc(req.Keep,
		func(d string) bool { return isBelow(req.Command, d) }) {
		return execinit.StartRequest{},
			fmt.Errorf("command %q: %s is in the agent's data directory, which is hidden from tasks: %w",
				c.Command, req.Command, runtime.ErrNotRetryable)
	}
	req.Dir = cmp.Or(c.WorkDir, req.Dir) // commands and volumes remain relative to the task's directory
	return req, nil
}

// baseRequest returns the settings that the task's command and exec commands have in common.
func (d *Driver) baseRequest(name string, spec runtime.TaskSpec) (execinit.StartRequest, error) {
	user, err := lookupUser(d.cfg.Policy.userOf(spec))
	if err != nil {
		return execinit.StartRequest{}, err
	}
	req := execinit.StartRequest{Env: environment(name, homeDir(user), spec.Env), User: user, NetNS: spec.NetNS,
		Namespaces: d.mode.namespaces, Dir: "/"}
	if spec.Dirs.Local != "" {
		req.Dir = filepath.Dir(spec.Dirs.Local)
	}
	return req, nil
}

// isBelow reports whether path is inside dir.
func isBelow(path, dir string) bool { return strings.HasPrefix(path, filepath.Clean(dir)+"/") }

// outermostBelow returns the dirs that are inside root, except those inside another of them.
func outermostBelow(root string, dirs ...string) []string {
	var result []string
	for _, dir := range dirs {
		inner := slices.ContainsFunc(dirs, func(other string) bool {
			return other != "" && isBelow(dir, other) &&
				isBelow(other, root)
		})
		if dir = filepath.Clean(dir); isBelow(dir, root) && !inner && !slices.Contains(result, dir) {
			result = append(result, dir)
		}
	}
	return result
}

// marker returns the environment entry that identifies a task's processes when nothing else does.
func marker(name string) string { return "DROVER_EXEC_TASK=" + name }

// environment returns the task's sorted environment, with the marker and defaults for PATH and HOME.
func environment(name, home string, env map[string]string) []string {
	list := []string{marker(name)}
	if env["PATH"] == "" {
		list = append(list, "PATH="+defaultPath)
	}
	if _, ok := env["HOME"]; !ok {
		list = append(list, "HOME="+home)
	}
	for k, v := range env {
		if k != "PATH" || v != "" {
			list = append(list, k+"="+v)
		}
	}
	slices.Sort(list)
	return list
}

// launch starts the task. The order of the steps makes a crash between any two of them safe: the cgroup is recorded
// before it is created, the init process is recorded before it may proceed, and nothing runs before that.
func (d *Driver) launch(ctx context.Context, name string, spec runtime.TaskSpec,
	req execinit.StartRequest) (runtime.Started, error) {
	t := &task{dir: d.dir(name), rec: record{
		ID: spec.ID, Labels: spec.Labels, BootID: d.boot, Namespaces: req.Namespaces, StartedAt: time.Now().UnixNano(),
	}}
	if d.groups.version != CgroupsNone {
		t.rec.Cgroup = spec.Cgroup
	}
	if err := t.create(); err != nil {
		return runtime.Started{}, err
	}
	if req.Namespaces && spec.ResolvConf != "" {
		req.ResolvConf = filepath.Join(t.dir, "resolv.conf")
		if err := os.WriteFile(req.ResolvConf, []byte(spec.ResolvConf), 0o644); err != nil {
			return runtime.Started{}, err
		}
	}
	d.reachStep("created")
	if err := d.groups.create(ctx, t.rec.Cgroup, spec.Limits); err != nil {
		return runtime.Started{}, err
	}
	d.reachStep("limited")
	in, err := d.spawn(name, t, spec, req.User)
	if err != nil {
		return runtime.Started{}, err
	}
	defer in.close()
	d.reachStep("spawned")
	s, err := d.release(ctx, t, in, req)
	if err != nil {
		cleanupCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		in.kill(cleanupCtx) // before its record is removed
	}
	return s, err
}

// create creates the task's directory with a record that has no PID yet.
func (t *task) create() error {
	if err := os.Mkdir(t.dir, 0o700); err != nil {
		return err
	}
	if err := t.save(execinit.WriteVolatile); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(t.dir, execinit.ExitTemp), []byte(strings.Repeat(" ", 512)), 0o600)
}

// spawn starts the init process with the task's log files.
func (d *Driver) spawn(name string, t *task, spec runtime.TaskSpec, user *execinit.Credential) (*initProcess, error) {
	dir, err := os.Open(t.dir)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	var logs [2]*os.File
	for i, path := range []string{spec.Stdout, spec.Stderr} {
		if path == "" {
			continue
		}
		// Init appends to the file, so the output does not depend on the agent.
		if logs[i], err = os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644); err != nil {
			return nil, fmt.Errorf("open log file: %w", err)
		}
		defer logs[i].Close()
		if user != nil { // the task may write to it in alloc/logs
			if err := logs[i].Chown(int(user.UID), int(user.GID)); err != nil {
				return nil, fmt.Errorf("change owner of log file to the task's user: %w", err)
			}
		}
	}
	env, err := t.identityEnv()
	if err != nil {
		return nil, err
	}
	control, err := listenControl(dir)
	if err != nil {
		return nil, err
	}
	defer control.Close()
	return startInit(d.cfg.Exe, name, d.mode, env, dir, logs[0], logs[1], control)
}

// release moves init into its cgroup, records it, and tells it to start the command.
func (d *Driver) release(ctx context.Context, t *task, in *initProcess,
	req execinit.StartRequest) (runtime.Started, error) {
	if err := in.ready(ctx); err != nil {
		return runtime.Started{}, err
	}
	st, err := proc.ReadStat(in.pid)
	if err != nil {
		return runtime.Started{}, err
	}
	if err := d.groups.addInit(t.rec.Cgroup, in.pid); err != nil {
		return runtime.Started{}, err
	}
	req.Entrance = d.groups.entry(t.rec.Cgroup)
	d.reachStep("grouped")
	t.rec.PID, t.rec.StartTime, t.rec.StartedAt = in.pid, st.Start, time.Now().UnixNano()
	if err := t.save(execinit.WriteDurable); err != nil {
		return runtime.Started{}, err
	}
	d.reachStep("recorded")
	if err := in.send(ctx, req); err != nil {
		return runtime.Started{}, err
	}
	d.reachStep("released")
	// The command may be running already. If a stopping agent gave up now, the next one would run it again.
	reportCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(cleanupTimeout, cancel) })()
	r, err := in.report(reportCtx)
	if err != nil {
		return runtime.Started{}, err
	}
	pid := r.PID
	if req.Namespaces {
		pid = t.hostPID() // 0 if it has already exited
	}
	d.reachStep("reported")
	return runtime.Started{PID: pid, StartedAt: time.Unix(0, t.rec.StartedAt)}, nil
}

// reachStep calls the test hook, if there is one.
func (d *Driver) reachStep(step string) {
	if d.stepHook != nil {
		d.stepHook(step)
	}
}
