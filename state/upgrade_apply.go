package state

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// StartUpgrade replaces the cluster's upgrade, unless that is in progress. Applying it sets the fields of Upgrade that
// follow from the state.
type StartUpgrade struct {
	RequestID string
	Upgrade   Upgrade
	Time      int64
}

func (c StartUpgrade) info() commandInfo {
	return commandInfo{kind: "StartUpgrade", level: feature.Upgrades, at: c.Time, request: c.RequestID,
		object: fmt.Sprintf("the upgrade from %.200q", c.Upgrade.Source)}
}

func (c StartUpgrade) apply(t *tx) (any, error) {
	u := c.Upgrade
	u.Origin, u.Level, u.Generation = u.ID, t.next.Level(), t.next.Generation()
	u.Status, u.StartedAt, u.UpdatedAt = UpgradePreparing, t.now, t.now
	u.Nodes = withUpgradeNodes(nil, u.Nodes)

	if old := t.next.Upgrade(); old != nil {
		if old.Active() || len(u.Files) == 0 { // a request that found one in progress has no files
			return nil, fmt.Errorf("start an upgrade: another one is in progress: %w", ErrConflict)
		}
		if old.Status == UpgradeFailed {
			u.Origin = old.Origin
		}
		u.inheritRestarts(old)
	}
	return upsert(t, &u)
}

// inheritRestarts keeps the restarts that an earlier upgrade has begun, and the leases that it has extended.
func (u *Upgrade) inheritRestarts(old *Upgrade) {
	var kept []UpgradeNode
	for _, n := range old.Nodes {
		switch {
		case n.Status == UpgradeNodeRestarting:
			kept = append(kept, n)
		case n.LeasesUntil != 0:
			kept = append(kept, n.reset())
		}
	}
	u.Nodes = withUpgradeNodes(u.Nodes, kept)
}

// reset returns the node as at the start of another attempt.
func (n UpgradeNode) reset() UpgradeNode {
	n.From, n.Reason, n.Cleaned = n.Version, "", false
	if n.Status != UpgradeNodeRestarting {
		n.Status = UpgradeNodePending
	}
	return n
}

// withUpgradeNodes returns a copy of sorted nodes, in which changed ones are replaced or added.
func withUpgradeNodes(nodes, changed []UpgradeNode) []UpgradeNode {
	byID := make(map[string]UpgradeNode, len(nodes))
	var ids []string
	for _, n := range slices.Concat(nodes, changed) {
		byID[n.ID], ids = n, append(ids, n.ID)
	}
	slices.Sort(ids)

	var merged []UpgradeNode
	for _, id := range slices.Compact(ids) {
		merged = append(merged, byID[id])
	}
	return merged
}

// UpdateUpgrade records the progress of the upgrade.
type UpdateUpgrade struct {
	Term    uint64
	After   uint64 // ModifyIndex of the upgrade that it changes
	Status  UpgradeStatus
	Reason  string        `json:",omitempty"`
	Version string        `json:",omitempty"`
	Nodes   []UpgradeNode `json:",omitempty"` // those that have changed
	Time    int64
}

func (c UpdateUpgrade) info() commandInfo {
	return commandInfo{kind: "UpdateUpgrade", level: feature.Upgrades, at: c.Time, leader: true, term: c.Term}
}

func (c UpdateUpgrade) apply(t *tx) (any, error) {
	old := t.next.Upgrade()
	if old == nil || old.ModifyIndex != c.After {
		return nil, fmt.Errorf("update the upgrade: another request has changed it: %w", ErrConflict)
	}

	u := *old
	u.Status, u.Reason, u.Version = c.Status, c.Reason, c.Version
	u.Nodes, u.UpdatedAt = withUpgradeNodes(old.Nodes, c.Nodes), t.now
	return upsert(t, &u)
}

// EndUpgrade finalizes the upgrade, or starts its rollback.
type EndUpgrade struct {
	RequestID  string
	RollbackID string `json:",omitempty"` // the ID of the rollback; "" finalizes
	Time       int64
}

func (c EndUpgrade) info() commandInfo {
	object := "the finalization of the upgrade"
	if c.RollbackID != "" {
		object = "the rollback of the upgrade"
	}
	return commandInfo{kind: "EndUpgrade", level: feature.Upgrades, at: c.Time, request: c.RequestID, object: object}
}

func (c EndUpgrade) apply(t *tx) (any, error) {
	old := t.next.Upgrade()
	if old == nil {
		return nil, fmt.Errorf("the cluster has no upgrade: %w", ErrNotFound)
	}

	u := *old
	var err error
	if c.RollbackID == "" {
		err = u.finalize()
	} else {
		err = u.rollBack(c.RollbackID, t)
	}
	if err != nil {
		return nil, err
	}

	u.UpdatedAt = t.now
	return upsert(t, &u)
}

func (u *Upgrade) finalize() error {
	switch {
	case u.Rollback:
		return fmt.Errorf("finalize the upgrade: it was rolled back: %w", ErrConflict)
	case u.Active():
		return fmt.Errorf("finalize the upgrade: it is still in progress: %w", ErrConflict)
	case u.Status == UpgradeFailed:
		return fmt.Errorf("finalize the upgrade: it has failed, so repeat it or roll it back: %w", ErrConflict)
	}

	u.Status = UpgradeFinalized
	return nil
}

func (u *Upgrade) rollBack(id string, t *tx) error {
	switch {
	case u.Status == UpgradeFinalized:
		return fmt.Errorf("roll back the upgrade: it was finalized, and the previous binaries are deleted: %w",
			ErrConflict)
	case u.Rollback && u.Status != UpgradeFailed:
		return nil
	}

	u.ID, u.Rollback, u.Generation = id, true, t.next.Generation()
	u.Status, u.Reason, u.StartedAt = UpgradePreparing, "", t.now
	u.Nodes = slices.Clone(u.Nodes)
	for i, n := range u.Nodes {
		u.Nodes[i] = n.reset()
	}
	return nil
}
