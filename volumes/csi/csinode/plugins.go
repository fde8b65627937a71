package csinode

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/csi"
)

const (
	probeInterval     = 30 * time.Second // of a healthy plugin
	minProbeRetry     = 100 * time.Millisecond
	maxProbeRetry     = 2 * time.Second
	firstProbeTimeout = 2 * time.Second
	// problemInterval limits how often an unhealthy plugin's description changes, because the node then registers
	// again.
	problemInterval = 10 * time.Second
	// pluginWait is how long a mount or unmount waits for a restarting plugin before it fails and is retried.
	pluginWait = 10 * time.Second
	// maxInfoBytes keeps a plugin's description within what the servers accept in a registration.
	maxInfoBytes = 8 << 10
)

// pluginKey identifies a plugin.
type pluginKey struct{ Namespace, ID string }

func keyOf(p runtime.PluginTask) pluginKey { return pluginKey{p.Namespace, p.Config.ID} }

// instance is one run of a plugin task, or the time between two runs.
type instance struct {
	id        runtime.TaskID
	transport csi.Transport
	status    status // guarded by Manager.mu
}

// status is what is known about an instance.
type status struct {
	task      runtime.PluginTask
	info      csi.Info
	described bool      // info is valid, so the run has been healthy
	problem   string    // "" if the last probe succeeded
	failedAt  time.Time // when a probe last set problem
}

// syncInstances updates the instances from the runner's tasks, and returns those that are running.
func (m *Manager) syncInstances() map[runtime.TaskID]*instance {
	tasks := m.runner.Plugins()
	m.mu.Lock()
	defer m.mu.Unlock()
	all := map[runtime.TaskID]*instance{}
	for _, p := range tasks {
		in := m.instances[p.ID]
		if in == nil || in.status.task.StartedAt != p.StartedAt {
			in = &instance{id: p.ID, transport: m.cfg.Host.Connect(m.socketDir(p.ID))}
			in.status.problem = "the plugin is starting"
			if p.StartedAt == 0 {
				in.status.problem = "the plugin's task is not running"
			}
		}
		in.status.task = p
		all[p.ID] = in
	}
	m.instances = all
	m.instancesChanged()
	running := maps.Clone(all)
	maps.DeleteFunc(running, func(_ runtime.TaskID, in *instance) bool { return in.status.task.StartedAt == 0 })
	return running
}

func (m *Manager) statusOf(in *instance) status {
	m.mu.Lock()
	defer m.mu.Unlock()
	return in.status
}

// supervise probes a running instance until ctx is canceled. It restarts one that has not become healthy within its
// health_timeout. A later failure is only reported, because a restart would break FUSE mounts.
func (m *Manager) supervise(ctx context.Context, in *instance) {
	task := m.statusOf(in).task
	timeout := task.Config.HealthTimeout
	deadline := time.Now().Add(min(timeout, time.Until(time.Unix(0, task.StartedAt).Add(timeout))))
	enforce := deadline.After(m.opened) // otherwise an earlier agent process has seen the outcome
	retry := pause.Backoff{Initial: minProbeRetry, Max: maxProbeRetry}
	for {
		s, wait := m.probe(ctx, in), probeInterval
		if s.problem == "" {
			retry.Reset()
		} else {
			wait = retry.Next()
		}
		if enforce && !s.described && ctx.Err() == nil && !time.Now().Before(deadline) {
			m.runner.RestartUnwell(in.id.AllocID, in.id.Task, fmt.Sprintf(
				"the CSI plugin was not healthy within its health_timeout of %s: %s", timeout, s.problem))
		}
		if pause.For(ctx, wait) != nil {
			return
		}
	}
}

// probe checks an instance's health, and reads its description when it becomes healthy.
func (m *Manager) probe(ctx context.Context, in *instance) status {
	before := m.statusOf(in)
	info, err := before.info, csi.Probe(ctx, in.transport)
	if err == nil && before.problem != "" {
		info, err = describe(ctx, in.transport, before.task.Config.Type)
	}
	if ctx.Err() != nil {
		return before
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch s := &in.status; {
	case err == nil:
		s.info, s.described = info, true
		s.problem, s.failedAt = "", time.Time{}
	case time.Since(s.failedAt) >= problemInterval:
		s.problem, s.failedAt = err.Error(), time.Now()
	}
	switch log := m.log.With("plugin", before.task.Config.ID, "alloc", in.id.AllocID); {
	case err == nil && before.problem != "":
		log.Info("plugin is healthy", "provider", info.Name, "version", info.Version)
		signal(m.checkNow) // mounts may have died with its previous run
	case err != nil && before.problem == "":
		// No condition: the node reports each plugin's health.
		log.Warn("plugin is unhealthy", "error", err)
	}
	m.instancesChanged()
	return in.status
}

func describe(ctx context.Context, t csi.Transport, pluginType string) (csi.Info, error) {
	info, err := csi.Describe(ctx, t, pluginType != state.CSIPluginNode, pluginType != state.CSIPluginController)
	if err != nil {
		return info, err
	}
	if pluginType == state.CSIPluginController && !info.Plugin.Has(csi.CapControllerService) {
		return info, errors.New(`the plugin has no controller service; check its arguments, or set type = "node"`)
	}
	if encoded, _ := json.Marshal(info); len(encoded) > maxInfoBytes { // it consists of strings and numbers
		return info, fmt.Errorf("the plugin describes itself in %d bytes; the limit is %d", len(encoded), maxInfoBytes)
	}
	return info, nil
}

// instancesChanged wakes those that wait for a plugin, and updates the report. The caller must hold m.mu.
func (m *Manager) instancesChanged() {
	close(m.changed)
	m.changed = make(chan struct{})
	var list []state.CSIPluginInfo
	for _, in := range m.instances {
		list = append(list, in.status.report())
	}
	slices.SortFunc(list, func(a, b state.CSIPluginInfo) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Type, b.Type), cmp.Compare(a.AllocID, b.AllocID),
			cmp.Compare(a.HealthDescription, b.HealthDescription))
	})
	if len(list) > state.MaxCSIPluginsPerNode {
		m.log.Warn("too many plugin tasks; some are not reported", "limit", state.MaxCSIPluginsPerNode)
		list = list[:state.MaxCSIPluginsPerNode]
	}
	if !reflect.DeepEqual(list, m.reported) {
		m.reported = list
		m.cfg.Changed()
	}
}

func (s status) report() state.CSIPluginInfo {
	problem := s.problem
	if s.task.Stopping {
		problem = "the plugin is stopping"
	}
	return state.CSIPluginInfo{
		ID: s.task.Config.ID, Type: s.task.Config.Type, Namespace: s.task.Namespace, AllocID: s.task.ID.AllocID,
		Healthy: problem == "", HealthDescription: cmp.Or(problem, "healthy"),
		Provider: s.info.Name, ProviderVersion: s.info.Version,
		Capabilities: s.info.Plugin, ControllerCapabilities: s.info.Controller, NodeCapabilities: s.info.Node,
		NodeID: s.info.NodeID, MaxVolumes: s.info.MaxVolumes, Topology: s.info.Topology,
	}
}

// Plugins returns the status of the node's plugin tasks. The caller must not modify it.
func (m *Manager) Plugins() []state.CSIPluginInfo {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.reported
}

// nodePlugin is a running task that serves a plugin's Node service.
type nodePlugin struct {
	csi.Node
	baseDir string // its stage_publish_base_dir
}

func (in *instance) nodePlugin(s status) nodePlugin {
	return nodePlugin{csi.Node{Transport: in.transport, Capabilities: s.info.Node}, s.task.Config.StagePublishBaseDir}
}

// awaitNodePlugin returns the task that should receive a plugin's node calls. With anyHealth, a task that has failed
// its last probe qualifies too.
func (m *Manager) awaitNodePlugin(ctx context.Context, key pluginKey, anyHealth bool) (nodePlugin, error) {
	timer := time.NewTimer(pluginWait)
	defer timer.Stop()
	for {
		m.mu.Lock()
		in, changed := m.bestNodeInstance(key), m.changed
		m.mu.Unlock()
		err := fmt.Errorf("CSI plugin %q is not running on this node; run its job", key.ID)
		if in != nil {
			s := m.statusOf(in)
			if s.problem == "" || anyHealth && s.described {
				return in.nodePlugin(s), nil
			}
			err = fmt.Errorf("CSI plugin %q is not healthy on this node: %s", key.ID, s.problem)
		}
		select {
		case <-changed:
		case <-timer.C:
			return nodePlugin{}, err
		case <-ctx.Done():
			return nodePlugin{}, ctx.Err()
		}
	}
}

func (m *Manager) hasNodePlugin(key pluginKey) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.bestNodeInstance(key) != nil
}

// bestNodeInstance chooses among the tasks of a plugin, of which there are two during an update. It returns nil if
// there is none. The caller must hold m.mu.
func (m *Manager) bestNodeInstance(key pluginKey) (best *instance) {
	rank := func(s status) int {
		switch {
		case s.problem == "" && !s.task.Stopping:
			return 3
		case s.problem == "":
			return 2
		case s.described:
			return 1
		}
		return 0
	}
	for _, in := range m.instances {
		s := in.status
		if keyOf(s.task) != key || s.task.Config.Type == state.CSIPluginController {
			continue
		}
		if best == nil || cmp.Or(cmp.Compare(rank(s), rank(best.status)),
			cmp.Compare(s.task.StartedAt, best.status.task.StartedAt)) > 0 {
			best = in
		}
	}
	return best
}

// Controller returns a Transport to the controller plugin that an allocation runs. Calls for one volume are made in the
// order of their arrival and run to their end, so a deposed leader's call cannot overtake a later one.
func (m *Manager) Controller(allocID, pluginID string) csi.Transport {
	return func(ctx context.Context, method string, request []byte) ([]byte, error) {
		in := m.controller(allocID, pluginID)
		if in == nil {
			return nil, fmt.Errorf("allocation %.8s is not running a controller of plugin %q", allocID, pluginID)
		}
		subject := csi.Subject(method, request)
		if subject == "" {
			return in.transport(ctx, method, request)
		}
		unlock, err := m.locks.LockContext(ctx, lockKey(keyOf(m.statusOf(in).task), subject))
		if err != nil {
			return nil, err
		}
		defer unlock()
		callCtx, cancel := context.WithTimeout(m.life, csi.CallTimeout)
		defer cancel()
		return in.transport(callCtx, method, request)
	}
}

func (m *Manager) controller(allocID, pluginID string) *instance {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, in := range m.instances {
		if p := in.status.task; p.ID.AllocID == allocID && p.Config.ID == pluginID &&
			p.Config.Type != state.CSIPluginNode && in.status.described {
			return in
		}
	}
	return nil
}
