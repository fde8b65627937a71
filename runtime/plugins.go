package runtime

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

const (
	// maxUnmountWait limits how long a stopping plugin waits for unmounts once the tasks of its consumers have exited.
	// The plugin may be the reason why they fail, and its replacement may fix that.
	maxUnmountWait = 3 * time.Minute
	// shutdownUnmountTimeout limits the unmounting of a plugin's volumes during a node shutdown.
	shutdownUnmountTimeout = 30 * time.Second
	// consumerPoll is how often a stopping plugin checks its consumers.
	consumerPoll = 100 * time.Millisecond
)

// PluginTask is a task with a csi_plugin block that has not finished.
type PluginTask struct {
	ID        TaskID
	Namespace string
	Driver    string // canonical name
	Config    state.CSIPluginConfig
	StartedAt int64 // start of the current run in Unix nanoseconds; 0 if the task is not running
	Stopping  bool  // the task will not start again under this Runner
}

// PluginHost supports the tasks that are CSI plugins.
type PluginHost interface {
	// Prepare creates the plugin's directories and adds them to spec. It is called before every start.
	Prepare(p PluginTask, spec *TaskSpec) error
	// PluginsChanged signals that the result of Runner.Plugins may have changed. It must not block.
	PluginsChanged()
	// Consumers returns the IDs of the allocations that have volumes of the plugin mounted. It must not block.
	Consumers(p PluginTask) []string
	// UnmountAll unmounts the plugin's volumes. It is called during a node shutdown, when no task uses them.
	UnmountAll(ctx context.Context, p PluginTask) error
}

// Plugins returns the node's plugin tasks in no particular order.
func (r *Runner) Plugins() (plugins []PluginTask) {
	for _, a := range r.recordedAllocs() {
		rec := a.record()
		for _, t := range rec.group().Tasks {
			if t.CSIPlugin != nil && rec.Tasks[t.Name].Phase != phaseDead {
				plugins = append(plugins, a.pluginTask(rec, &t))
			}
		}
	}
	return plugins
}

func (a *alloc) pluginTask(rec *record, t *state.Task) PluginTask {
	p := PluginTask{
		ID: TaskID{AllocID: a.id, Task: t.Name}, Namespace: rec.Alloc.Namespace, Driver: CanonicalDriver(t.Driver),
		Config: *t.CSIPlugin, Stopping: rec.stopReason() != nil || a.r.shuttingDown.Load(),
	}
	rebooted := a.r.cfg.BootID != "" && rec.BootID != a.r.cfg.BootID
	if tr := rec.Tasks[t.Name]; tr.Phase == phaseRunning && !rebooted {
		p.StartedAt = tr.State.StartedAt
	}
	return p
}

func (a *alloc) notifyPluginHost() {
	if rec := a.record(); rec != nil && a.r.cfg.Plugins != nil && len(rec.group().CSIPlugins()) > 0 {
		a.r.cfg.Plugins.PluginsChanged()
	}
}

func (r *record) runsNodePlugin() bool {
	return slices.ContainsFunc(r.group().CSIPlugins(), isNodePlugin)
}

func isNodePlugin(p *state.CSIPluginConfig) bool {
	return p != nil && p.Type != state.CSIPluginController
}

func (r *record) usesCSIVolume() bool {
	for _, use := range r.volumeUses() {
		if use.Type == state.VolumeTypeCSI {
			return true
		}
	}
	return false
}

// preparePlugin adds the directories of a plugin to its specification. It does nothing for other tasks.
func (t *task) preparePlugin(spec *TaskSpec) error {
	rec := t.a.record()
	switch task := rec.task(t.name); {
	case task.CSIPlugin == nil:
		return nil
	case t.a.r.cfg.Plugins == nil:
		return fmt.Errorf("this node does not support CSI plugins: %w", ErrNotRetryable)
	default:
		return withoutErrorClass(t.a.r.cfg.Plugins.Prepare(t.a.pluginTask(rec, task), spec))
	}
}

// awaitConsumers delays the stop of a node plugin while other allocations need it to stop cleanly. If the task exits in
// the meantime, it returns the result and true.
func (t *task) awaitConsumers(ctx context.Context, result <-chan waitResult) (waitResult, bool) {
	rec := t.a.record()
	spec := rec.task(t.name)
	if spec == nil || !isNodePlugin(spec.CSIPlugin) {
		return waitResult{}, false
	}
	p, host := t.a.pluginTask(rec, spec), t.a.r.cfg.Plugins
	announced := false
	for deadline := time.Now().Add(maxUnmountWait); ctx.Err() == nil && time.Now().Before(deadline); {
		consumers := t.a.stoppingConsumers(p)
		if len(consumers) == 0 {
			break
		}
		if slices.ContainsFunc(consumers, (*alloc).mayHaveTasks) {
			deadline = time.Now().Add(maxUnmountWait)
		}
		if !announced {
			announced = true
			t.a.emitEvent(t.name, EventWaiting, "waiting for stopping allocations to release the plugin's volumes")
		}
		if w, ok := awaitExit(ctx, result, consumerPoll); ok {
			return w, true
		}
	}
	if host != nil && t.a.r.shuttingDown.Load() && len(t.a.stoppingConsumers(p)) == 0 {
		unmountCtx, cancel := context.WithTimeout(ctx, shutdownUnmountTimeout)
		defer cancel()
		if err := host.UnmountAll(unmountCtx, p); err != nil {
			t.a.log.Warn("cannot unmount volumes before the shutdown", "plugin", p.Config.ID, "error", err)
		}
	}
	return waitResult{}, false
}

func (a *alloc) mayHaveTasks() bool { return a.record() != nil && len(a.possiblyRunningTasks()) > 0 }

// stoppingConsumers returns the allocations that the plugin p of this allocation must outlive. Consumers that keep
// running do not count, or a plugin could never be updated.
func (a *alloc) stoppingConsumers(p PluginTask) (consumers []*alloc) {
	if a.r.shuttingDown.Load() { // the records suffice, because StopTasks has no PluginHost
		consumes := a.record().usesCSIVolume()
		return slices.DeleteFunc(a.r.recordedAllocs(), func(o *alloc) bool {
			mayWaitForThis := consumes && o.record().runsNodePlugin()
			return o == a || mayWaitForThis || !o.record().usesCSIVolume() || !o.mayHaveTasks()
		})
	}
	if a.r.cfg.Plugins == nil || !p.Stopping {
		return nil
	}
	for _, id := range a.r.cfg.Plugins.Consumers(p) {
		o, err := a.r.alloc(id)
		if err != nil || o == a {
			continue
		}
		if rec := o.record(); o.desiredState() != desiredRun || rec != nil && rec.stopReason() != nil {
			consumers = append(consumers, o)
		}
	}
	return consumers
}

// VolumeEvent adds an event about a volume to the tasks that mount it.
func (r *Runner) VolumeEvent(use VolumeUse, message string) {
	a, err := r.alloc(use.AllocID)
	if err != nil || a.record() == nil || a.record().Ended {
		return
	}
	rec := a.record()
	for _, t := range rec.group().Tasks {
		if slices.Contains(rec.taskVolumeKeys(&t), use.Key) {
			a.emitEvent(t.Name, "Volume", message)
		}
	}
}
