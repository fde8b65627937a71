package state

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
)

// NamespaceCapabilities limits the drivers of a namespace's jobs.
type NamespaceCapabilities struct {
	EnabledTaskDrivers  []string `json:",omitempty"` // none: every one that is not disabled
	DisabledTaskDrivers []string `json:",omitempty"`
}

// NamespaceNodePools limits the node pools of a namespace's jobs. In its lists * stands for any text.
type NamespaceNodePools struct {
	Default string   `json:",omitempty"` // takes the place of the pool default; always allowed
	Allowed []string `json:",omitzero"`  // nil: every one that is not denied; empty: Default alone
	Denied  []string `json:",omitempty"`
}

// maxNamespaceNames bounds each list of a namespace.
const maxNamespaceNames = 256

func (v validation) namespaceLimits(n *Namespace) {
	if c := n.Capabilities; c != nil {
		v.driverNames("capabilities.enabled_task_drivers", c.EnabledTaskDrivers)
		v.driverNames("capabilities.disabled_task_drivers", c.DisabledTaskDrivers)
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
		return nil
	}
	refuse := func(format string, args ...any) error {
		return fmt.Errorf("job %q: namespace %q does not allow %s; see `drover namespace status %s`: %w",
			j.ID, n.Name, fmt.Sprintf(format, args...), n.Name, ErrConflict)
	}
	var errs []error
	if pool := PoolOf(j.NodePool); !n.NodePoolConfiguration.allows(pool) {
		errs = append(errs, refuse("node pool %q", pool))
	}
	for _, g := range j.TaskGroups {
		for i := range g.Tasks {
			if t := &g.Tasks[i]; !n.Capabilities.allows(t) {
				errs = append(errs, refuse("driver %q of task %q", t.Driver, t.Name))
			}
		}
	}
	return errors.Join(errs...)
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
