package soak

import (
	"context"
	"fmt"
)

// upgradeAgents upgrades a converged cluster after every fifth round. It marks no node as disrupted, so budgets apply.
func (m *model) upgradeAgents(ctx context.Context) error {
	turn := m.Seed + uint64(m.round)
	if m.kernel == nil || turn%5 != 0 {
		return nil
	}

	rollBack := turn%2 == 0
	m.log("upgrade (roll back: %t)", rollBack)
	m.beginRound(true) // restarts interrupt backups and API requests
	return m.withMonitors(ctx, func(ctx context.Context) error {
		if err := m.kernel.Upgrade(ctx, m.nextNode(), rollBack); err != nil {
			return fmt.Errorf("upgrade: %w", err)
		}
		return m.converge(ctx)
	})
}
