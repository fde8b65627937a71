package state

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
)

// NamespaceCapabilities limits what the jobs of a namespace may use.
type NamespaceCapabilities struct {
	EnabledTaskDrivers  []string `json:",omitempty"` // none: every one that is not disabled
	DisabledTaskDrivers []string `json:",omitempty"`

	// From level 4 on.
	EnabledNetworkModes  []string   `json:",omitempty"` // none: every one that is not disabled
	DisabledNetworkModes []string   `json:",omitempty"`
	StaticPorts          PortRanges `json:",omitzero"`  // for static ports and ingress TCP ports
	MaxPriority          int        `json:",omitempty"` // 0: any
	// DisableHostAccess refuses everything that reaches beyond a container, even if the node allows it.
	DisableHostAccess bool `json:",omitempty"`
}

// NamespaceNodePools limits the node pools of a namespace's jobs. In its lists * stands for any text.
type NamespaceNodePools struct {
	Default string   `json:",omitempty"` // takes the place of the pool default; always allowed
	Allowed []string `json:",omitzero"`  // nil: every one that is not denied; empty: Default alone
	Denied  []string `json:",omitempty"`
}

// maxNamespaceNames bounds each list of a namespace.
const maxNamespaceNames = 256

// RestrictedCapabilities are the limits for a team that is not trusted with the nodes.
func RestrictedCapabilities() *NamespaceCapabilities {
	return &NamespaceCapabilities{
		EnabledTaskDrivers: []string{"docker"}, EnabledNetworkModes: []string{NetworkBridge, NetworkNone},
		StaticPorts: PortRanges{}, MaxPriority: 50, DisableHostAccess: true,
	}
}

func (n *Namespace) needsLevel4() bool {
	c := n.Capabilities
	return n.Ingress != nil || n.Quota != "" || c != nil && (c.StaticPorts != nil || c.DisableHostAccess ||
		len(c.EnabledNetworkModes)+len(c.DisabledNetworkModes)+c.MaxPriority > 0)
}

func (v validation) namespaceLimits(n *Namespace) {
	if c := n.Capabilities; c != nil {
		v.driverNames("capabilities.enabled_task_drivers", c.EnabledTaskDrivers)
		v.driverNames("capabilities.disabled_task_drivers", c.DisabledTaskDrivers)
		v.networkModes("capabilities.enabled_network_modes", c.EnabledNetworkModes)
		v.networkModes("capabilities.disabled_network_modes", c.DisabledNetworkModes)
		v.portRanges("capabilities.static_ports", c.StaticPorts)
		v.between("capabilities.max_priority", c.MaxPriority, 0, 100, "")
	}
	if n.Quota != "" {
		v.name("quota", n.Quota)
	}
	p := n.NodePoolConfiguration
	if p == nil {
		return
	}
	if p.Default != "" {
		v.name("node_pool_config.default", p.Default)
	}
	v.poolPatterns("node_pool_config.allowed", p.Allowed)
	v.poolPatterns("node_pool_config.denied", p.Denied)
	if p.Allowed != nil && len(p.Denied) > 0 {
		v.refuse("node_pool_config", "has both allowed and denied; keep one")
	}
	if matchesPool(p.Denied, PoolOf(p.Default)) {
		v.refuse("node_pool_config.denied", "has the namespace's default pool %q; name another default",
			PoolOf(p.Default))
	}
}

func (v validation) driverNames(field string, names []string) {
	v.atMost(field, len(names), maxNamespaceNames)
	for _, name := range names {
		v.name(field, name)
	}
}

func (v validation) poolPatterns(field string, patterns []string) {
	v.atMost(field, len(patterns), maxNamespaceNames)
	for _, pattern := range patterns {
		if checkName(strings.ReplaceAll(pattern, "*", "x")) != nil {
			v.refuse(field, `must have names of node pools, or patterns such as "gpu-*", not %q`,
				truncate(pattern, maxNameBytes))
		}
	}
}

func matchesPool(patterns []string, pool string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		ok, _ := path.Match(pattern, pool) // what is no pattern matches nothing
		return ok
	})
}

// PoolFor is the node pool that a job runs in: its own, or the default one of its namespace.
func (s *Snapshot) PoolFor(j *Job) string {
	n := s.Namespace(j.Namespace)
	if n == nil || n.NodePoolConfiguration == nil || PoolOf(j.NodePool) != NodePoolDefault {
		return j.NodePool
	}
	return PoolOf(n.NodePoolConfiguration.Default)
}

// CheckNamespace says what a job uses that its namespace does not allow.
func (s *Snapshot) CheckNamespace(j *Job) error {
	n := tableOf[Namespace](s).get(j.Namespace)
	if n == nil {
		return s.checkNotDeleted(j.Namespace)
	}
	refused := n.Refuses(j)
	if len(refused) == 0 {
		return nil
	}
	if len(refused) > maxRefusals {
		refused = append(refused[:maxRefusals], fmt.Sprintf("%d more", len(refused)-maxRefusals))
	}
	return fmt.Errorf("job %q: namespace %q does not allow %s; see `drover namespace status %s`: %w",
		j.ID, n.Name, strings.Join(refused, ", nor "), n.Name, ErrConflict)
}

// onlyScalesDown reports whether a command raises no count of a job that is not stopped, and changes nothing else.
func (t *tx) onlyScalesDown(c RegisterJob, old *Job) bool {
	if t.next.meta.Level < 4 || !c.Scales || old == nil || old.Stop || len(old.TaskGroups) != len(c.Job.TaskGroups) {
		return false
	}
	lower := *old
	lower.TaskGroups = slices.Clone(old.TaskGroups)
	for i := range lower.TaskGroups {
		g := &lower.TaskGroups[i]
		g.Count = min(g.Count, c.Job.TaskGroups[i].Count)
	}
	return lower.SpecEqual(c.Job)
}

// maxRefusals bounds what one error lists.
const maxRefusals = 10

// Refuses lists what a job uses that the namespace does not allow.
func (n *Namespace) Refuses(j *Job) (refused []string) {
	if pool := PoolOf(j.NodePool); !n.NodePoolConfiguration.allows(pool) {
		refused = append(refused, fmt.Sprintf("node pool %q", pool))
	}
	if c := n.Capabilities; c != nil && c.MaxPriority > 0 && j.Priority > c.MaxPriority {
		refused = append(refused, fmt.Sprintf("priority %d (the maximum is %d)", j.Priority, c.MaxPriority))
	}
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		for k := range g.Tasks {
			refused = append(refused, n.refusedOfTask(&g.Tasks[k])...)
		}
		refused = append(refused, n.refusedNetwork(g)...)
	}
	return refused
}

func (n *Namespace) refusedOfTask(t *Task) (refused []string) {
	c := n.Capabilities
	if !c.allows(t) {
		return []string{fmt.Sprintf("driver %q of task %q", t.Driver, t.Name)}
	}
	if c != nil && c.DisableHostAccess {
		for _, what := range t.hostAccess() {
			refused = append(refused, fmt.Sprintf("host access by task %q (%s)", t.Name, what))
		}
	}
	if n.Quota != "" && t.growsBeyondResources() {
		refused = append(refused, fmt.Sprintf("memory_hard_limit of task %q, which its quota does not count "+
			"(use resources.memory_max)", t.Name))
	}
	return refused
}

func (p *NamespaceNodePools) allows(pool string) bool {
	switch {
	case p == nil, pool == PoolOf(p.Default):
		return true
	case pool == NodePoolAll && p.Allowed != nil: // it has the nodes of every pool: no pattern but * means it
		return slices.Contains(p.Allowed, NodePoolAll) || slices.Contains(p.Allowed, "*")
	case pool == NodePoolAll:
		return len(p.Denied) == 0
	case p.Allowed != nil:
		return matchesPool(p.Allowed, pool)
	}
	return !matchesPool(p.Denied, pool)
}

// allows takes docker, podman and containerd for one driver. raw_exec can do more than exec: it is disabled with that,
// and enabled only by its own name.
func (c *NamespaceCapabilities) allows(t *Task) bool {
	if c == nil {
		return true
	}
	names := func(name string) bool {
		return name == t.Driver || DriverOf(t) == "containerd" && DriverOf(&Task{Driver: name}) == "containerd"
	}
	if slices.ContainsFunc(c.DisabledTaskDrivers, names) || slices.Contains(c.DisabledTaskDrivers, DriverOf(t)) {
		return false
	}
	return len(c.EnabledTaskDrivers) == 0 || slices.ContainsFunc(c.EnabledTaskDrivers, names)
}

// PortRanges are ports and ranges of ports: "443", "8000-8999". Nil has all ports, and an empty list has none.
type PortRanges []string

// Has reports whether a port is in one of the ranges.
func (r PortRanges) Has(port int) bool {
	return r == nil || slices.ContainsFunc(r, func(text string) bool {
		first, last, ok := parsePortRange(text)
		return ok && first <= port && port <= last
	})
}

func parsePortRange(text string) (first, last int, ok bool) {
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	first, err1 := strconv.Atoi(from)
	last, err2 := strconv.Atoi(to)
	return first, last, err1 == nil && err2 == nil && 0 < first && first <= last && last < 1<<16
}

func (v validation) portRanges(field string, ranges PortRanges) {
	v.atMost(field, len(ranges), maxNamespaceNames)
	for _, text := range ranges[:min(len(ranges), maxNamespaceNames)] {
		if _, _, ok := parsePortRange(text); !ok {
			v.refuse(field, `must have ports or ranges from 1 to 65535, such as "443" or "8000-8999", not %q`,
				truncate(text, maxNameBytes))
		}
	}
}

func (v validation) networkModes(field string, modes []string) {
	v.atMost(field, len(modes), maxNamespaceNames)
	for _, mode := range modes[:min(len(modes), maxNamespaceNames)] {
		// Files written for Nomad may name CNI networks, which no job can use here.
		cni := strings.HasPrefix(mode, "cni/") && len(mode) <= maxNameBytes
		if !cni && !slices.Contains([]string{NetworkHost, NetworkBridge, NetworkNone}, mode) {
			v.refuse(field, `must have "host", "bridge" or "none", not %q`, truncate(mode, maxNameBytes))
		}
	}
}

// allowsNetwork reports whether jobs may use a network mode. The node's network is a form of host access.
func (c *NamespaceCapabilities) allowsNetwork(mode string) bool {
	switch {
	case c == nil:
		return true
	case slices.Contains(c.DisabledNetworkModes, mode), c.DisableHostAccess && mode == NetworkHost:
		return false
	}
	return len(c.EnabledNetworkModes) == 0 || slices.Contains(c.EnabledNetworkModes, mode)
}

// refusedNetwork lists the network modes and ports of a group that a namespace does not allow.
func (n *Namespace) refusedNetwork(g *TaskGroup) (refused []string) {
	c := n.Capabilities
	if c == nil {
		return nil
	}
	for _, mode := range g.NetworkModes() {
		if !c.allowsNetwork(mode) {
			refused = append(refused, fmt.Sprintf("network mode %q of group %q", mode, g.Name))
		}
	}
	for _, p := range staticPorts(g) {
		if !c.StaticPorts.Has(p.Value) {
			refused = append(refused, fmt.Sprintf("static port %d of group %q", p.Value, g.Name))
		}
	}
	for _, s := range g.AllServices() {
		if s.Ingress != nil && s.Ingress.Port != 0 && !n.allowsIngressPort(s.Ingress.Port) {
			refused = append(refused, fmt.Sprintf("ingress port %d of service %q", s.Ingress.Port, s.Name))
		}
	}
	return refused
}

func (n *Namespace) allowsIngressPort(port int) bool {
	return n.Capabilities.StaticPorts.Has(port) || n.Ingress != nil && slices.Contains(n.Ingress.Ports, port)
}
