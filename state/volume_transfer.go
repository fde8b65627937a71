package state

// ReceivesVolume reports whether a volume, whose data is in a directory of one node, is being moved to another.
func (s *Snapshot) ReceivesVolume(receiver, from, dir string) bool {
	for v := range s.Volumes() {
		if v.NodeID == from && v.Dir == dir && v.Copy != nil && v.Copy.NodeID == receiver {
			return true
		}
	}
	return false
}

// ReceivesDisk reports whether a node is starting an allocation that inherits the ephemeral disk of an earlier
// allocation on another node.
func (s *Snapshot) ReceivesDisk(receiver, from, allocID string) bool {
	old := s.Alloc(allocID)
	if old == nil || old.NodeID != from {
		return false
	}
	for a := range s.AllocsByJob(old.Namespace, old.JobID) {
		if a.NodeID == receiver && a.ClientStatus == ClientPending && s.Live(a) && s.migratesFrom(a, old) {
			return true
		}
	}
	return false
}

// migratesFrom reports whether a is a successor of old in the same slot, and its group migrates ephemeral disks.
func (s *Snapshot) migratesFrom(a, old *Alloc) bool {
	j := s.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if j == nil || a.TaskGroup != old.TaskGroup || a.Index != old.Index || a.CreateIndex <= old.CreateIndex {
		return false
	}
	g := j.Group(a.TaskGroup)
	return g != nil && g.EphemeralDisk.Migrate
}
