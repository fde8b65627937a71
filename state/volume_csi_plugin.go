package state

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"
	"time"
)

// Types of CSI plugin tasks.
const (
	CSIPluginController = "controller" // creates volumes and attaches them to nodes
	CSIPluginNode       = "node"       // mounts volumes on its node
	CSIPluginMonolith   = "monolith"   // both
)

// CSIPluginConfig declares that a task is a CSI plugin.
type CSIPluginConfig struct {
	ID                  string        `diff:"id"`
	Type                string        // a CSIPlugin constant
	MountDir            string        // directory in the task in which the plugin creates csi.sock
	StagePublishBaseDir string        // directory in the task below which the plugin mounts volumes
	HealthTimeout       time.Duration // time within which the plugin must pass its first probe
}

// CSIPluginInfo is a node's report on one running plugin task. Servers believe it only while the allocation is on that
// node and its job declares the plugin.
type CSIPluginInfo struct {
	ID        string
	Type      string // a CSIPlugin constant
	Namespace string // of the allocation
	AllocID   string

	Healthy           bool
	HealthDescription string `json:",omitempty"`
	Provider          string `json:",omitempty"` // the plugin's name for itself
	ProviderVersion   string `json:",omitempty"`

	// Capabilities, by their names in the CSI specification, sorted.
	Capabilities           []string `json:",omitempty"` // services, and ONLINE or OFFLINE for expansion
	ControllerCapabilities []string `json:",omitempty"`
	NodeCapabilities       []string `json:",omitempty"`

	NodeID     string            `json:",omitempty"` // the plugin's ID for the node
	MaxVolumes int64             `json:",omitempty"` // 0 means no limit
	Topology   map[string]string `json:",omitempty"`
}

// Capabilities of CSI plugins that the cluster's decisions depend on.
const (
	CSICapController    = "CONTROLLER_SERVICE"       // of the plugin
	CSICapCreateDelete  = "CREATE_DELETE_VOLUME"     // of a controller
	CSICapPublish       = "PUBLISH_UNPUBLISH_VOLUME" // of a controller
	CSICapSnapshot      = "CREATE_DELETE_SNAPSHOT"   // of a controller
	CSICapListSnapshots = "LIST_SNAPSHOTS"           // of a controller
	CSICapClone         = "CLONE_VOLUME"             // of a controller
	CSICapExpand        = "EXPAND_VOLUME"            // of a controller or a node
)

// IsNode reports whether the task mounts volumes.
func (p *CSIPluginInfo) IsNode() bool { return p.Type != CSIPluginController }

// IsController reports whether the task serves controller calls. A monolith need not.
func (p *CSIPluginInfo) IsController() bool {
	return p.Type == CSIPluginController || p.Type == CSIPluginMonolith && p.NeedsController()
}

// NeedsController reports whether the plugin has a controller service, in this task or another.
func (p *CSIPluginInfo) NeedsController() bool {
	return slices.Contains(p.Capabilities, CSICapController)
}

// ControllerCan reports whether the task's controller service has a capability.
func (p *CSIPluginInfo) ControllerCan(capability string) bool {
	return slices.Contains(p.ControllerCapabilities, capability)
}

// Limits on plugins.
const (
	MaxCSIPluginsPerNode = 64
	maxCSIPluginBytes    = 16 << 10 // size of one CSIPluginInfo
	maxCSIPluginID       = 128
)

// CSIPlugins returns the plugins that the job's tasks declare.
func (j *Job) CSIPlugins() (plugins []*CSIPluginConfig) {
	for i := range j.TaskGroups {
		plugins = append(plugins, j.TaskGroups[i].CSIPlugins()...)
	}
	return plugins
}

// CSIPlugins returns the plugins that the group's tasks declare.
func (g *TaskGroup) CSIPlugins() (plugins []*CSIPluginConfig) {
	for i := range g.Tasks {
		if p := g.Tasks[i].CSIPlugin; p != nil {
			plugins = append(plugins, p)
		}
	}
	return plugins
}

// usesCSI reports whether the job runs a plugin or requests a CSI volume.
func (j *Job) usesCSI() bool { return j.requestsCSI() || len(j.CSIPlugins()) > 0 }

func (j *Job) requestsCSI() bool {
	for i := range j.TaskGroups {
		for _, v := range j.TaskGroups[i].Volumes {
			if v.Type == VolumeTypeCSI || v.MountOptions != nil {
				return true
			}
		}
	}
	return false
}

func (v validation) csiPluginID(field, id string) {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
	switch {
	case id == "":
		v.errorf(field, "is required; set it to the name by which volumes refer to the plugin")
	case len(id) > maxCSIPluginID || strings.Trim(id, letters+"-_.") != "" || !strings.Contains(letters, id[:1]):
		v.errorf(field, "must be at most %d letters, digits, dashes, underscores and dots, and start with a letter or "+
			"digit, got %q", maxCSIPluginID, truncate(id, maxNameBytes))
	}
}

func (v validation) csiPlugin(t *Task) {
	p := t.CSIPlugin
	if p == nil {
		return
	}
	v.csiPluginID("csi_plugin.id", p.ID)
	if !slices.Contains([]string{CSIPluginController, CSIPluginNode, CSIPluginMonolith}, p.Type) {
		v.errorf("csi_plugin.type", "must be %q, %q or %q, got %q", CSIPluginController, CSIPluginNode,
			CSIPluginMonolith, truncate(p.Type, maxNameBytes))
	}
	v.taskDirectory("csi_plugin.mount_dir", p.MountDir)
	v.taskDirectory("csi_plugin.stage_publish_base_dir", p.StagePublishBaseDir)
	if p.HealthTimeout <= 0 {
		v.errorf("csi_plugin.health_timeout", "must be positive, got %s", p.HealthTimeout)
	}
	if DriverOf(t) == "exec" {
		v.errorf("csi_plugin", "a plugin must run in a container; use the docker driver instead of %q", t.Driver)
	}
}

func (v validation) taskDirectory(field, dir string) {
	if !path.IsAbs(dir) || path.Clean(dir) == "/" || len(dir) > maxPathBytes || strings.Contains(dir, "\x00") {
		v.errorf(field, "must be an absolute path in the task other than /, got %q", truncate(dir, maxNameBytes))
	}
}

// maxMountFlags limits the mount flags of a volume. The CSI specification limits their total size to maxCSIMapBytes.
const (
	maxMountFlags  = 256
	maxCSIMapBytes = 4 << 10
)

// mountOptions never quotes a flag, which may contain a password.
func (v validation) mountOptions(field string, o *CSIMountOptions) {
	if o == nil {
		return
	}
	if len(o.FSType) > maxNameBytes || checkText(o.FSType) != nil {
		v.errorf(field+".fs_type", "must be the name of a file system, got %q", truncate(o.FSType, maxNameBytes))
	}
	v.atMost(field+".mount_flags", len(o.MountFlags), maxMountFlags)
	if all := strings.Join(o.MountFlags, ""); len(all) > maxCSIMapBytes || strings.Contains(all, "\x00") {
		v.errorf(field+".mount_flags", "must be at most %d bytes in total, without NUL bytes", maxCSIMapBytes)
	}
}

func (v validation) csiPluginInfos(all []CSIPluginInfo) {
	v.atMost("csi plugin", len(all), MaxCSIPluginsPerNode)
	for i := range all {
		if size := len(marshal(&all[i])); size > maxCSIPluginBytes {
			v.errorf("csi plugin", "the description of %q must be at most %d bytes, got %d",
				truncate(all[i].ID, maxNameBytes), maxCSIPluginBytes, size)
		}
	}
}

// reportedPlugins yields the plugin tasks of a node that its allocations confirm.
func (s *Snapshot) reportedPlugins(n *Node) iter.Seq[*CSIPluginInfo] {
	return func(yield func(*CSIPluginInfo) bool) {
		for i := range n.CSIPlugins {
			if p := &n.CSIPlugins[i]; s.runsPlugin(n, p) && !yield(p) {
				return
			}
		}
	}
}

func (s *Snapshot) runsPlugin(n *Node, p *CSIPluginInfo) bool {
	a := s.Alloc(p.AllocID)
	if a == nil || a.NodeID != n.ID || a.Namespace != p.Namespace || a.TerminalClient() {
		return false
	}
	return slices.ContainsFunc(s.AllocPlugins(a), func(c *CSIPluginConfig) bool {
		return c.ID == p.ID && c.Type == p.Type
	})
}

// AllocPlugins returns the plugins that an allocation's tasks declare.
func (s *Snapshot) AllocPlugins(a *Alloc) []*CSIPluginConfig {
	if j := s.JobVersion(a.Namespace, a.JobID, a.JobVersion); j != nil && j.Group(a.TaskGroup) != nil {
		return j.Group(a.TaskGroup).CSIPlugins()
	}
	return nil
}

// nodePlugin returns the task that mounts a volume on a node, or nil. During an update it prefers a healthy one.
func (s *Snapshot) nodePlugin(n *Node, v *CSIVolume) (best *CSIPluginInfo) {
	for p := range s.reportedPlugins(n) {
		if p.ID == v.PluginID && p.Namespace == v.PluginNamespace && p.IsNode() &&
			(best == nil || p.Healthy && (!best.Healthy || s.Alloc(p.AllocID).IsToRun())) {
			best = p
		}
	}
	return best
}

// CSIPluginTask is a running task of a plugin.
type CSIPluginTask struct {
	CSIPluginInfo // not Healthy if the node is not ready

	HostID   string // ID of the node in the cluster
	HostName string
	HostAddr string // its peer address
}

// CSIPlugin describes a plugin. It is derived from jobs, volumes and the reports of nodes, and never stored.
type CSIPlugin struct {
	ID string
	// Namespace owns the ID: no job of another namespace may declare it while a job or a volume refers to it.
	Namespace       string
	Provider        string `json:",omitempty"`
	ProviderVersion string `json:",omitempty"`

	Jobs               []string `json:",omitempty"` // IDs of the jobs that declare it
	ControllerRequired bool     // it has a controller service
	Volumes            int

	Controllers []CSIPluginTask // ordered by node ID
	Nodes       []CSIPluginTask
	// The numbers of tasks that should be running, including those that no node has reported yet.
	ControllersExpected, NodesExpected int
}

// HealthyTasks counts the healthy ones among tasks.
func HealthyTasks(tasks []CSIPluginTask) (healthy int) {
	for i := range tasks {
		if tasks[i].Healthy {
			healthy++
		}
	}
	return healthy
}

// Controller returns the task that receives the plugin's controller calls, or nil if none is healthy. All callers get
// the same one, whose agent serializes the calls for each volume.
func (p *CSIPlugin) Controller() *CSIPluginTask {
	if p == nil {
		return nil
	}
	for i := range p.Controllers {
		if t := &p.Controllers[i]; t.Healthy {
			return t
		}
	}
	return nil
}

// CSIPlugins returns all plugins by ID. It scans all jobs, nodes and volumes.
func (s *Snapshot) CSIPlugins() map[string]*CSIPlugin {
	all := map[string]*CSIPlugin{}
	owned := func(id, namespace string) *CSIPlugin {
		if all[id] == nil {
			all[id] = &CSIPlugin{ID: id, Namespace: namespace}
		}
		if all[id].Namespace != namespace {
			return &CSIPlugin{}
		}
		return all[id]
	}
	for v := range s.Volumes() {
		if v.CSI != nil {
			p := owned(v.CSI.PluginID, v.CSI.PluginNamespace)
			p.Volumes++
			p.ControllerRequired = p.ControllerRequired || v.CSI.Attaches
		}
	}
	monoliths := map[*CSIPlugin]bool{} // only a running monolith can tell whether it has a controller service
	for j := range jobRows(s).all() {
		for _, c := range j.CSIPlugins() {
			p := owned(c.ID, j.Namespace)
			p.Jobs = append(p.Jobs, j.ID)
			p.ControllerRequired = p.ControllerRequired || c.Type == CSIPluginController
			monoliths[p] = monoliths[p] || c.Type == CSIPluginMonolith
		}
	}
	for n := range s.Nodes() {
		for info := range s.reportedPlugins(n) {
			if p := all[info.ID]; p != nil && p.Namespace == info.Namespace {
				p.addTask(n, info)
				monoliths[p] = monoliths[p] && !(info.Type == CSIPluginMonolith && info.Healthy)
			}
		}
	}
	for _, p := range all {
		p.ControllerRequired = p.ControllerRequired || monoliths[p]
		p.Jobs = slices.Compact(p.Jobs) // the jobs of a namespace come in order
		s.countExpected(p)
	}
	return all
}

// countExpected counts the allocations of a plugin's jobs that should be running, and those that cannot be placed.
func (s *Snapshot) countExpected(p *CSIPlugin) {
	count := func(declared []*CSIPluginConfig, n int) {
		for _, c := range declared {
			if c.ID == p.ID && c.Type != CSIPluginController {
				p.NodesExpected += n
			}
			if c.ID == p.ID && c.Type != CSIPluginNode && p.ControllerRequired {
				p.ControllersExpected += n
			}
		}
	}
	for _, id := range p.Jobs {
		for a := range s.AllocsByJob(p.Namespace, id) {
			if a.IsToRun() {
				count(s.AllocPlugins(a), 1)
			}
		}
		j := s.Job(p.Namespace, id)
		for i := 0; i < len(j.TaskGroups) && j.Blocked != nil; i++ {
			count(j.TaskGroups[i].CSIPlugins(), j.Blocked.Groups[j.TaskGroups[i].Name])
		}
	}
}

// SortedCSIPlugins returns all plugins, ordered by ID.
func (s *Snapshot) SortedCSIPlugins() []*CSIPlugin {
	return slices.SortedFunc(maps.Values(s.CSIPlugins()), func(a, b *CSIPlugin) int { return cmp.Compare(a.ID, b.ID) })
}

func (p *CSIPlugin) addTask(n *Node, info *CSIPluginInfo) {
	t := CSIPluginTask{CSIPluginInfo: *info, HostID: n.ID, HostName: n.Name, HostAddr: n.PeerAddr}
	if n.Status != NodeStatusReady {
		t.Healthy, t.HealthDescription = false, "the node is "+n.Status
	}
	if p.Provider == "" {
		p.Provider, p.ProviderVersion = info.Provider, info.ProviderVersion
	}
	if info.IsController() {
		p.ControllerRequired = true
		p.Controllers = append(p.Controllers, t)
	}
	if info.IsNode() {
		p.Nodes = append(p.Nodes, t)
	}
}

// CheckCSIPlugins returns an error if a job declares a plugin whose ID belongs to another namespace. Such a task would
// receive the secrets and the data of that plugin's volumes.
func (s *Snapshot) CheckCSIPlugins(j *Job) error {
	declared := j.CSIPlugins()
	if len(declared) == 0 {
		return nil
	}
	owners := s.pluginOwners(j)
	for _, c := range declared {
		if owner, taken := owners[c.ID]; taken && owner != j.Namespace {
			return fmt.Errorf("job %q: the plugin ID %q belongs to namespace %q; choose another ID, or run the job in "+
				"that namespace: %w", j.ID, c.ID, owner, ErrConflict)
		}
	}
	return nil
}

// pluginOwners returns the namespaces that CSIPlugins has for the plugins of a job, by ID.
func (s *Snapshot) pluginOwners(j *Job) map[string]string {
	owners := map[string]string{}
	add := func(id, namespace string) {
		if _, taken := owners[id]; !taken {
			owners[id] = namespace
		}
	}

	for v := range s.Volumes() {
		if v.CSI != nil {
			add(v.CSI.PluginID, v.CSI.PluginNamespace)
		}
	}
	for other := range jobRows(s).candidates(j.pluginLabels()...) {
		for _, c := range other.CSIPlugins() {
			add(c.ID, other.Namespace)
		}
	}
	return owners
}

func (j *Job) pluginLabels() (all []string) {
	for _, c := range j.CSIPlugins() {
		all = append(all, "plugin "+c.ID)
	}
	return all
}

// PluginUser returns an allocation that needs one of the plugins that a runs in order to release a volume from a's
// node, or nil.
func (s *Snapshot) PluginUser(a *Alloc) *Alloc {
	plugins := s.AllocPlugins(a)
	if len(plugins) == 0 {
		return nil
	}
	for other := range s.AllocsByNode(a.NodeID) {
		if other.ID == a.ID || other.TerminalClient() {
			continue
		}
		for _, r := range s.volumeRequests(other) {
			v := s.Volume(s.volumeKeyOf(other, &r))
			if v != nil && v.CSI != nil && v.CSI.PluginNamespace == a.Namespace && slices.ContainsFunc(plugins,
				func(p *CSIPluginConfig) bool { return p.ID == v.CSI.PluginID }) {
				return other
			}
		}
	}
	return nil
}

// DetachesVolume reports whether a controller that a runs may still have to detach a volume from a's node.
func (s *Snapshot) DetachesVolume(a *Alloc) bool {
	for _, p := range s.AllocPlugins(a) {
		if p.Type == CSIPluginNode {
			continue
		}
		for v := range s.Volumes() {
			if c := v.CSI; c != nil && c.Attaches && c.PluginID == p.ID && c.PluginNamespace == a.Namespace &&
				c.Claim(a.NodeID) != nil {
				return true
			}
		}
	}
	return false
}

// mountFlagViolations lists the mount flags that a namespace without host access may not pass to a privileged plugin.
func (n *Namespace) mountFlagViolations(g *TaskGroup) (violations []string) {
	if n.Capabilities == nil || !n.Capabilities.DisableHostAccess {
		return nil
	}
	for _, name := range sortedKeys(g.Volumes) {
		if o := g.Volumes[name].MountOptions; o != nil && len(o.MountFlags) > 0 {
			violations = append(violations, fmt.Sprintf("mount_flags in volume %q (set them on the volume)", name))
		}
	}
	return violations
}
