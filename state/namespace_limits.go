package state

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state/rule"
)

// NamespaceCapabilities limits what the jobs of a namespace may use.
type NamespaceCapabilities struct {
	EnabledTaskDrivers  []string `json:",omitempty"` // empty allows all that are not disabled
	DisabledTaskDrivers []string `json:",omitempty"`

	// From level 4 on.
	EnabledNetworkModes  []string   `json:",omitempty"` // empty allows all that are not disabled
	DisabledNetworkModes []string   `json:",omitempty"`
	StaticPorts          PortRanges `json:",omitzero"`  // for static ports and ingress TCP ports
	MaxPriority          int        `json:",omitempty"` // 0 means no limit
	// DisableHostAccess rejects all options that give access to the host, even if the node allows them.
	DisableHostAccess bool `json:",omitempty"`
}

// NamespaceNodePools limits the node pools of a namespace's jobs. Its lists may contain * wildcards.
type NamespaceNodePools struct {
	Default string   `json:",omitempty"` // replaces the pool named default; always allowed
	Allowed []string `json:",omitzero"`  // nil allows all that are not denied; empty allows only Default
	Denied  []string `json:",omitempty"`
}

// maxNamespaceNames limits the length of each list in a namespace.
const maxNamespaceNames = 256

// RestrictedCapabilities returns the limits for a team that must not have access to the nodes.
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
		v.errorf("node_pool_config", "allowed and denied are mutually exclusive")
	}
	if matchesPool(p.Denied, PoolOf(p.Default)) {
		v.errorf("node_pool_config.denied", "includes the namespace's default pool %q; choose another default",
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
			v.errorf(field, `must contain node pool names or patterns such as "gpu-*", got %q`,
				truncate(pattern, maxNameBytes))
		}
	}
}

func matchesPool(patterns []string, pool string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		ok, _ := path.Match(pattern, pool) // a malformed pattern matches nothing
		return ok
	})
}

// PoolFor returns the node pool that a job runs in: its own, or else its namespace's default.
func (s *Snapshot) PoolFor(j *Job) string {
	n := s.Namespace(j.Namespace)
	if n == nil || n.NodePoolConfiguration == nil || PoolOf(j.NodePool) != NodePoolDefault {
		return j.NodePool
	}
	return PoolOf(n.NodePoolConfiguration.Default)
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

// Refuses lists the features that a job uses and the namespace does not allow.
func (n *Namespace) Refuses(j *Job) (violations []string) { return n.refusesAt(MaxLevel, j) }

// refusesAt is like Refuses, with the rules of a feature level.
func (n *Namespace) refusesAt(level int, j *Job) (violations []string) {
	if pool := PoolOf(j.NodePool); !n.NodePoolConfiguration.allows(pool) {
		violations = append(violations, fmt.Sprintf("node pool %q", pool))
	}
	if c := n.Capabilities; c != nil && c.MaxPriority > 0 && j.Priority > c.MaxPriority {
		violations = append(violations, fmt.Sprintf("priority %d (the maximum is %d)", j.Priority, c.MaxPriority))
	}
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		for k := range g.Tasks {
			violations = append(violations, n.taskViolations(level, &g.Tasks[k])...)
		}
		violations = append(violations, n.networkViolations(g)...)
		violations = append(violations, n.mountFlagViolations(g)...)
	}
	return violations
}

func (n *Namespace) taskViolations(level int, t *Task) (violations []string) {
	c := n.Capabilities
	if !c.allows(t) {
		return []string{fmt.Sprintf("driver %q of task %q", t.Driver, t.Name)}
	}
	if c != nil && c.DisableHostAccess {
		for _, option := range t.hostAccess(level) {
			violations = append(violations, fmt.Sprintf("host access by task %q (%s)", t.Name, option))
		}
	}
	if n.Quota != "" && t.growsBeyondResources() {
		violations = append(violations, fmt.Sprintf("memory_hard_limit of task %q, which its quota does not count "+
			"(use resources.memory_max; in a Compose file, set mem_limit and no lower reservation)", t.Name))
	}
	return violations
}

func (p *NamespaceNodePools) allows(pool string) bool {
	switch {
	case p == nil, pool == PoolOf(p.Default):
		return true
	case pool == NodePoolAll && p.Allowed != nil: // the all pool includes every pool, so only its name or * matches it
		return slices.Contains(p.Allowed, NodePoolAll) || slices.Contains(p.Allowed, "*")
	case pool == NodePoolAll:
		return len(p.Denied) == 0
	case p.Allowed != nil:
		return matchesPool(p.Allowed, pool)
	}
	return !matchesPool(p.Denied, pool)
}

// allows reports whether the task's driver is allowed. docker, podman and containerd count as one driver. raw_exec is
// more privileged than exec, so disabling exec also disables it, but it must be enabled by its own name.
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

// PortRanges is a list of ports and port ranges, such as "443" and "8000-8999". nil includes all ports, and an empty
// list includes none.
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
			v.errorf(field, `must contain ports or ranges between 1 and 65535, such as "443" or "8000-8999", got %q`,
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
			v.errorf(field, `must contain only "host", "bridge" or "none", got %q`, truncate(mode, maxNameBytes))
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

// networkViolations lists the network modes and ports of a group that the namespace does not allow.
func (n *Namespace) networkViolations(g *TaskGroup) (violations []string) {
	c := n.Capabilities
	if c == nil {
		return nil
	}
	for _, mode := range g.NetworkModes() {
		if !c.allowsNetwork(mode) {
			violations = append(violations, fmt.Sprintf("network mode %q of group %q", mode, g.Name))
		}
	}
	for _, p := range staticPorts(g) {
		if !c.StaticPorts.Has(p.Value) {
			violations = append(violations, fmt.Sprintf("static port %d of group %q", p.Value, g.Name))
		}
	}
	for _, s := range g.sharedServices() {
		if s.Ingress != nil && s.Ingress.Port != 0 && !n.allowsIngressPort(s.Ingress.Port) {
			violations = append(violations, fmt.Sprintf("ingress port %d of service %q", s.Ingress.Port, s.Name))
		}
	}
	return violations
}

func (n *Namespace) allowsIngressPort(port int) bool {
	return n.Capabilities.StaticPorts.Has(port) || n.Ingress != nil && slices.Contains(n.Ingress.Ports, port)
}

// NamespaceIngress lists the host names and ingress TCP ports that an operator has assigned to a namespace. A name that
// is assigned to several namespaces is shared by them.
type NamespaceIngress struct {
	Hosts []string `json:",omitempty"` // *.example.com matches subdomains at any depth
	Ports []int    `json:",omitempty"`
}

func (v validation) namespaceIngress(in *NamespaceIngress) {
	if in == nil {
		return
	}
	v.atMost("ingress.hosts", len(in.Hosts), maxNamespaceNames)
	for _, host := range in.Hosts[:min(len(in.Hosts), maxNamespaceNames)] {
		if _, err := rule.ParseHost(truncate(host, maxPath)); err != nil {
			v.errorf("ingress.hosts", "%v", err)
		} else if strings.ContainsAny(host, ":/") {
			v.errorf("ingress.hosts", "must contain host names without a scheme or port, got %q",
				truncate(host, maxPath))
		}
	}
	v.atMost("ingress.ports", len(in.Ports), maxNamespaceNames)
	for _, port := range in.Ports[:min(len(in.Ports), maxNamespaceNames)] {
		v.between("ingress.ports", port, 1, 1<<16-1, "")
	}
}
