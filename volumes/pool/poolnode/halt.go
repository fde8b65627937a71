package poolnode

import (
	"fmt"

	"github.com/drover-io/drover/volumes/pool"
)

// checkHalted returns an error if the pool has halted a volume to keep the snapshot of an update.
func (m *Manager) checkHalted(id string) error {
	name := m.pool.HaltedFor(id)
	if name == "" {
		return nil
	}
	return fmt.Errorf("%w while it keeps snapshot %s from before the update; see `drover health`", pool.ErrHalted, name)
}

// followHalts stops the tasks of the volumes that the pool has halted, and has changes reported. before is its last
// result, by volume ID.
func (m *Manager) followHalts(before map[string]bool) (halted map[string]bool) {
	halted = map[string]bool{}
	m.mu.Lock()
	for id, v := range m.volumes {
		if m.pool.HaltedFor(id) != "" {
			halted[id] = true
		}
		if halted[id] != before[id] {
			v.wakeUp()
		}
	}
	m.mu.Unlock()

	for id := range halted {
		if before[id] {
			continue
		}

		m.log.Warn("halted a volume to keep the snapshot of an update", "id", id, "snapshot", m.pool.HaltedFor(id))
		for _, u := range m.uses.list() {
			if u.ID == id && !u.Snapshot {
				reason := fmt.Sprintf("the storage pool has no space for changes to volume %q", u.Name)
				m.cfg.Restart(u.VolumeUse, reason)
			}
		}
	}
	return halted
}
