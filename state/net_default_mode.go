package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// SetNetworkDefault sets the default network mode of containers and the NetworkSettings. Empty fields leave their
// setting unchanged, and stored jobs are not affected. From level 4 on.
type SetNetworkDefault struct {
	RequestID  string
	Mode       string // NetworkBridge or NetworkHost
	Time       int64
	Encryption string `json:",omitempty"` // an Encryption constant
	MTU        *int   `json:",omitempty"` // see NetworkSettings
	// Automatic marks a change of the encryption by the leader. It has no effect once Snapshot.EncryptionChosen is
	// true, and EncryptionPreferred does not make that true. From level 8 on.
	Automatic bool `json:",omitempty"`
}

func (c SetNetworkDefault) info() commandInfo {
	level := 4
	if c.Automatic {
		level = feature.EncryptedPods
	}
	return commandInfo{kind: "SetNetworkDefault", level: level, at: c.Time, request: c.RequestID,
		object: "network configuration"}
}

func (c SetNetworkDefault) apply(t *tx) (any, error) {
	if c.Automatic && t.next.EncryptionChosen() { // an operator was faster
		return Done{Index: t.index}, nil
	}

	keepsMode := c.Mode == "" && (c.Encryption != "" || c.MTU != nil)
	if !keepsMode && c.Mode != NetworkBridge && c.Mode != NetworkHost {
		return nil, fmt.Errorf("set the default network mode: must be %q or %q, got %q: %w",
			NetworkBridge, NetworkHost, truncate(c.Mode, maxNameBytes), ErrInvalid)
	}
	settings, err := t.next.meta.Network.with(c, t.next.meta.Level)
	if err != nil {
		return nil, err
	}

	t.next.meta.Network = settings
	if c.Encryption != "" {
		t.next.meta.EncryptionInterim = c.Automatic && c.Encryption == EncryptionPreferred
	}
	if !keepsMode {
		t.next.meta.PrivateNetwork = c.Mode == NetworkBridge
	}
	return Done{Index: t.index}, nil
}

// DefaultNetworkMode returns the network mode of containers whose job does not specify one. Until an operator changes
// it, this is NetworkBridge in a cluster created at level 4 or later, and NetworkHost in an upgraded one.
func (s *Snapshot) DefaultNetworkMode() string {
	if s.meta.PrivateNetwork {
		return NetworkBridge
	}
	return NetworkHost
}

// PrivateNetworkDefault reports whether containers of a namespace get their own network when their job names no mode.
// They always do in a namespace that does not allow the host network.
func (s *Snapshot) PrivateNetworkDefault(namespace string) bool {
	n := s.Namespace(namespace)
	return s.meta.PrivateNetwork || n != nil && !n.Capabilities.allowsNetwork(NetworkHost)
}

// IsNew reports whether the cluster has just been created: its level has not been raised yet, it was not restored from
// a backup, and it has no containers.
func (s *Snapshot) IsNew() bool {
	if s.meta.Level > 1 || s.meta.Generation > 0 {
		return false
	}
	for j := range s.Jobs() {
		if j.HasContainers() {
			return false
		}
	}
	return true
}

// HasContainers reports whether a task of the job runs in a container.
func (j *Job) HasContainers() bool {
	return slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool {
		return slices.ContainsFunc(g.Tasks, func(t Task) bool { return t.isContainer() })
	})
}

func (t *Task) isContainer() bool { return DriverOf(t) == "containerd" }

// networkMode returns the network_mode of a container, or "" if it is not set. An expression, which only the node can
// evaluate, counts as NetworkHost.
func (t *Task) networkMode() string {
	if !t.isContainer() {
		return ""
	}
	switch mode := t.Config["network_mode"]; mode {
	case nil, "", "default":
		return ""
	case NetworkBridge:
		return NetworkBridge
	case NetworkNone:
		return NetworkNone
	}
	return NetworkHost
}

// NetworkModes returns the modes that the group's tasks effectively use, sorted. NetworkHost is among them if any task
// can end up in the node's network namespace.
func (g *TaskGroup) NetworkModes() []string {
	modes := map[string]bool{}
	for i := range g.Tasks {
		modes[g.networkModeOf(&g.Tasks[i])] = true
	}
	return sortedKeys(modes)
}

func (g *TaskGroup) networkModeOf(t *Task) string {
	switch mode := t.networkMode(); {
	case mode == NetworkHost, mode == NetworkNone:
		return mode
	case !g.Shares(t):
		return NetworkHost
	case g.network().Mode == NetworkNone:
		return NetworkNone
	}
	return NetworkBridge
}

// usesDefaultMode reports whether a task is a container for which neither it nor its group sets a network mode.
func (g *TaskGroup) usesDefaultMode(t *Task) bool {
	return g.network().Mode == "" && t.isContainer() && t.networkMode() == ""
}

// ResolveNetworks applies the default network mode to a job that is about to be registered, and returns a warning for
// each container that the default leaves on the node's network. The result names its modes in terms that agents of
// level 3 understand, and nothing resolves them again.
func (s *Snapshot) ResolveNetworks(j *Job) (resolved *Job, warnings []string) {
	resolved = j.withGroups(func(g *TaskGroup) {
		if s.PrivateNetworkDefault(j.Namespace) && !s.storedOnHost(j, g) {
			g.makePrivate()
		}
	})
	warnings = resolved.HostNetworkWarnings()
	for _, g := range resolved.TaskGroups {
		if len(g.Networks) > 0 {
			g.Networks[0].Mode = cmp.Or(g.Networks[0].Mode, NetworkHost)
		}
	}
	return resolved, warnings
}

// HostNetworkWarnings returns a warning for each container that uses the node's network if the default is NetworkHost.
func (j *Job) HostNetworkWarnings() (warnings []string) {
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		for k := range g.Tasks {
			if t := &g.Tasks[k]; g.usesDefaultMode(t) && !g.Shares(t) {
				warnings = append(warnings, fmt.Sprintf("group %q, task %q: the container uses the node's network, "+
					"so every port it listens on is reachable at the node's address; write network { mode = %q } to "+
					"publish only the declared ports, or mode = %q to keep this", g.Name, t.Name, NetworkBridge,
					NetworkHost))
			}
		}
	}
	return warnings
}

// WithPrivateNetworks returns the job as a cluster whose default network mode is NetworkBridge would store it.
func (j *Job) WithPrivateNetworks() *Job { return j.withGroups((*TaskGroup).makePrivate) }

// withGroups returns a copy of the job in which edit has changed the network and the tasks of each group.
func (j *Job) withGroups(edit func(*TaskGroup)) *Job {
	c := *j
	c.TaskGroups = slices.Clone(j.TaskGroups)
	for i := range c.TaskGroups {
		g := &c.TaskGroups[i]
		g.Networks = slices.Clone(g.Networks)
		g.Tasks = slices.Clone(g.Tasks)
		edit(g)
	}
	return &c
}

// storedOnHost reports whether j was read from this cluster, as by `job inspect`, with a group whose containers were
// registered while the default was NetworkHost. Without a network block such a group has no field that records it.
func (s *Snapshot) storedOnHost(j *Job, g *TaskGroup) bool {
	if j.CreateIndex == 0 || len(g.Networks) > 0 {
		return false
	}
	read := cmp.Or(s.JobVersion(j.Namespace, j.ID, j.Version), s.Job(j.Namespace, j.ID))
	if read == nil || read.CreateIndex != j.CreateIndex {
		return false
	}
	before := read.Group(g.Name)
	return before != nil && slices.ContainsFunc(before.Tasks, func(t Task) bool { return before.usesDefaultMode(&t) })
}

// makePrivate moves the containers that name no mode into the allocation's network. If other tasks need the node's
// network, those keep it, along with the ports that no container publishes.
func (g *TaskGroup) makePrivate() {
	var containers []*Task
	mixed := false
	for i := range g.Tasks {
		t := &g.Tasks[i]
		if g.usesDefaultMode(t) {
			containers = append(containers, t)
		}
		mixed = mixed || !t.isContainer() || t.networkMode() == NetworkHost
	}
	switch {
	case len(containers) == 0:
	case mixed:
		for _, t := range containers {
			t.Config = maps.Collect(maps.All(t.Config))
			t.Config["network_mode"] = NetworkBridge
		}
		for _, t := range containers {
			g.publishOwnPorts(t)
		}
	case len(g.Networks) == 0:
		g.Networks = []Network{{Mode: NetworkBridge}}
	default:
		g.Networks[0].Mode = NetworkBridge
	}
}

// publishOwnPorts adds to a container's config.ports the ports that no task publishes and that are evidently its own:
// those of its services, or all of them if no long-running task uses the node's network.
func (g *TaskGroup) publishOwnPorts(t *Task) {
	services := g.AllServices()
	staysOnHost := func(other Task) bool { return !other.OneShot() && g.networkModeOf(&other) == NetworkHost }
	all := !t.OneShot() && !slices.ContainsFunc(g.Tasks, staysOnHost)
	for _, p := range g.ports() {
		serves := func(s Service) bool { return s.TaskName == t.Name && s.PortLabel == p.Label }
		publishes := func(other Task) bool { return other.Publishes(p.Label) }
		if (all || slices.ContainsFunc(services, serves)) && !slices.ContainsFunc(g.Tasks, publishes) {
			// the driver rejects any other type
			if list, ok := t.Config["ports"].([]any); ok || t.Config["ports"] == nil {
				t.Config["ports"] = append(slices.Clip(list), p.Label)
			}
		}
	}
}

// ListensInside reports whether a numeric port of a task's service or check refers to the allocation's own IP address.
// An empty task means the whole group.
func (g *TaskGroup) ListensInside(task string) bool {
	if t := g.Task(task); t != nil {
		return g.HasAddress() && g.networkModeOf(t) == NetworkBridge
	}
	return g.HasAddress()
}
