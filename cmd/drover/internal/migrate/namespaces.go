package migrate

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// nomadNamespace is a namespace in Nomad's format.
type nomadNamespace struct {
	state.Namespace
	VaultConfiguration, ConsulConfiguration *struct{}
}

// listNamespaces returns all namespaces, or an error if the selected one is not among them.
func (m *migration) listNamespaces(ctx context.Context) ([]nomadNamespace, error) {
	all, err := listFrom[nomadNamespace](ctx, m, "Namespaces", "/v1/namespaces", nil)
	if err != nil {
		return nil, err
	}
	if len(all) == 0 { // even a token with one permission sees its namespace
		return nil, fmt.Errorf("no namespace of Nomad at %s can be read\n"+
			"  Set NOMAD_TOKEN or --nomad-token to a management token", m.nomad.display)
	}
	if m.namespace == "" {
		return all, nil
	}
	if !slices.ContainsFunc(all, func(n nomadNamespace) bool { return n.Name == m.namespace }) {
		return nil, fmt.Errorf("namespace %q does not exist in Nomad, or NOMAD_TOKEN may not read it", m.namespace)
	}
	return all, nil
}

func (m *migration) addNamespaces(namespaces []nomadNamespace) {
	for _, n := range namespaces {
		m.add(&object{Kind: kindNamespace, Name: n.Name}, func(ctx context.Context, o *object) (func() error, error) {
			return m.planNamespace(ctx, o, n)
		})
	}
}

func (m *migration) planNamespace(ctx context.Context, o *object, n nomadNamespace) (func() error, error) {
	want := namespaceSettings(n.Namespace)
	if want.Name == api.DefaultNamespace && want.Description == "Default shared namespace" { // set by Nomad itself
		want.Description = ""
	}
	if n.VaultConfiguration != nil || n.ConsulConfiguration != nil {
		o.note("its Vault and Consul settings are not imported")
	}
	noteDrivers(o, want.Capabilities)
	if want.Quota != "" {
		o.note("quota %s is not imported; create it with `drover quota apply`", want.Quota)
	}
	if err := want.Validate(); err != nil {
		return nil, err
	}
	stored, _, err := m.drover.Namespace(ctx, n.Name, api.QueryOptions{})
	c := comparison{readErr: err}
	if err == nil {
		have := namespaceSettings(state.Namespace{Name: stored.Name, Description: stored.Description, Meta: stored.Meta,
			Capabilities: stored.Capabilities, NodePoolConfiguration: stored.NodePoolConfiguration,
			Quota: stored.Quota})
		c.same = sameJSON(have, want)
		c.blank = stored.ModifyIndex == stored.CreateIndex && sameJSON(have, state.Namespace{Name: n.Name})
		want.Ingress, want.Isolated = stored.Ingress, stored.Isolated // Nomad has no such settings
	}

	write, err := m.decide(o, c, func() error { return errOf(m.drover.PutNamespace(ctx, &want, api.WriteOptions{})) })
	if write != nil && !m.apply {
		m.unwritten = append(m.unwritten, want)
	}
	return write, err
}

// noteDrivers reports where a namespace's lists of drivers mean something else than in Nomad.
func noteDrivers(o *object, c *state.NamespaceCapabilities) {
	if c == nil {
		return
	}
	allowed := func(driver string) bool {
		enabled := len(c.EnabledTaskDrivers) == 0 || slices.Contains(c.EnabledTaskDrivers, driver)
		return enabled && !slices.Contains(c.DisabledTaskDrivers, driver)
	}

	if allowed("exec") && !allowed("raw_exec") {
		o.note("its exec tasks have no chroot, and can run as root on nodes without drivers.exec.denied_users")
	}
	if allowed("raw_exec") && slices.Contains(c.DisabledTaskDrivers, "exec") {
		o.note("disabling exec also disables raw_exec; to allow only raw_exec, use enabled_task_drivers alone")
	}
	if allowed("java") != allowed("exec") {
		o.note("java tasks count as exec tasks in its lists of drivers")
	}
}

// namespaceSettings returns n without its indexes and without blocks that set nothing.
func namespaceSettings(n state.Namespace) state.Namespace {
	n.CreateIndex, n.ModifyIndex = 0, 0
	if sameJSON(n.Capabilities, struct{}{}) {
		n.Capabilities = nil
	}
	if sameJSON(n.NodePoolConfiguration, struct{}{}) {
		n.NodePoolConfiguration = nil
	}
	return n
}

// addNodePools adds the pools that are not built in. In a limited run, it adds only those of the selected jobs.
func (m *migration) addNodePools(ctx context.Context) error {
	pools, err := listFrom[state.NodePool](ctx, m, "Node pools", "/v1/node/pools", nil)
	for _, p := range pools {
		used := slices.ContainsFunc(m.selected, func(j *nomadJob) bool { return j.NodePool == p.Name })
		if p.BuiltIn() || m.limited() && !used {
			continue
		}
		m.add(&object{Kind: kindNodePool, Name: p.Name}, func(ctx context.Context, o *object) (func() error, error) {
			return m.planNodePool(ctx, o, p)
		})
	}
	return err
}

func (m *migration) planNodePool(ctx context.Context, o *object, want state.NodePool) (func() error, error) {
	want.CreateIndex, want.ModifyIndex = 0, 0
	if err := want.Validate(); err != nil {
		return nil, err
	}
	stored, _, err := m.drover.NodePool(ctx, want.Name, api.QueryOptions{})
	c := comparison{readErr: err}
	if err == nil {
		have := state.NodePool{Name: stored.Name, Description: stored.Description, Meta: stored.Meta,
			SchedulerConfiguration: stored.SchedulerConfiguration}
		c.same = sameJSON(have, want)
		c.blank = stored.ModifyIndex == stored.CreateIndex && sameJSON(have, state.NodePool{Name: want.Name})
	}
	return m.decide(o, c, func() error { return errOf(m.drover.PutNodePool(ctx, &want, api.WriteOptions{})) })
}

// sameJSON reports whether two values have the same JSON encoding.
func sameJSON(a, b any) bool {
	x, errA := json.Marshal(a)
	y, errB := json.Marshal(b)
	return errA == nil && errB == nil && bytes.Equal(x, y)
}
