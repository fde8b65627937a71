package runtime

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/netguard"
	"github.com/drover-io/drover/state"
)

// tablePollInterval is how often a task looks for the service table of a node that has just started.
const tablePollInterval = 100 * time.Millisecond

// confineDownloads returns the context for downloading a task's artifacts and image.
func (a *alloc) confineDownloads(ctx context.Context, task string) (context.Context, error) {
	rec, cfg := a.record(), &a.r.cfg
	if !rec.confined() || cfg.Services == nil {
		return ctx, nil
	}

	table := cfg.Services()
	for ; table == nil; table = cfg.Services() {
		if err := pause.For(ctx, tablePollInterval); err != nil {
			return nil, err
		}
	}
	guard := &netguard.Guard{Pods: table.Range}
	for _, n := range table.Nodes {
		guard.Nodes = append(guard.Nodes, n.HostIP, n.Holds, n.Public)
	}

	// The whole specification is not known yet, because templates may be among the artifacts.
	spec := TaskSpec{ID: TaskID{AllocID: a.id, Task: task}, Config: map[string]any{}}
	if cfg.Complete != nil && rec.Alloc.Slot > 0 {
		cfg.Complete(a.stepInput(rec), &spec)
		guard.NetNS, guard.ResolvConf = spec.NetNS, spec.ResolvConf
	}

	guard.CheckPort = func(to netip.AddrPort) error {
		if to.Addr().IsLoopback() {
			return a.r.checkLocalPort(rec.Alloc.Namespace, int(to.Port()))
		}
		return guard.Probe(to)
	}
	return netguard.NewContext(ctx, guard), nil
}

func (r *record) confined() bool { return r.Images != nil && r.Images.Confined }

// checkLocalPort returns an error if a port of this node belongs to a protected allocation of another namespace.
func (r *Runner) checkLocalPort(namespace string, port int) error {
	hasPort := func(p state.AllocPort) bool { return p.HostPort == port }
	for _, a := range r.activeAllocs() {
		rec := a.record()
		if rec.Alloc.Namespace == namespace || !slices.ContainsFunc(rec.Alloc.Ports, hasPort) {
			continue
		}

		isolated := false
		if table := r.cfg.Services(); table != nil && table.Isolation != nil {
			_, isolated = table.Isolation.Pods[rec.Alloc.Namespace]
		}
		if isolated || len(rec.group().AllowFrom()) > 0 {
			return netguard.ErrInternal
		}
	}
	return nil
}
