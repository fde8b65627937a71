package soak

import (
	"context"
	"math/rand/v2"
)

// changeFirewall flushes a machine's firewall, or replaces it with an administrator's. That one stays until the next
// change or reboot, so the invariants must hold under its default policy.
func changeFirewall(ctx context.Context, m *model, n *node, r *rand.Rand) (func() error, error) {
	if r.IntN(2) == 0 {
		return flushFirewall(ctx, m, n, r)
	}
	return nil, m.injectKernelFault(n, "load a default-deny firewall",
		func() error { return m.kernel.LoadFirewall(n.index) })
}
