package state

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/internal/wording"
)

// RestoreCommand returns the command that restores a volume from a backup, or "" if no backup has it.
func (s *Snapshot) RestoreCommand(namespace, name string) string {
	return s.restoreCommandOn(namespace, name, "")
}

// restoreCommandOn selects the data that a named volume had on a node, unless nodeID is "". The command names the
// backup that saved the data, because the later ones that repeat it expire.
func (s *Snapshot) restoreCommandOn(namespace, name, nodeID string) (command string) {
	var snapshot string
	for _, b := range slices.Backward(s.untilConsistent(namespace, name, nodeID)) {
		v, copies := s.savedCopy(b, namespace, name, nodeID)
		if v.Snapshot == "" || snapshot != "" && v.Snapshot != snapshot {
			continue
		}

		if copies == 1 {
			v.NodeID = ""
		}
		snapshot, command = v.Snapshot, restoreCommand(namespace, name, b.ID, v.NodeID)
		if s.BackupSettings().Verification.Errors[v.Repository] != "" { // the user may be about to give up the data
			command += " # this backup is damaged and may not be restorable"
		}
		if v.Error == "" {
			break
		}
	}
	return command
}

// untilConsistent returns the cluster's own backups. If the newest copy of a volume is inconsistent, they end with its
// newest consistent one, if it has any.
func (s *Snapshot) untilConsistent(namespace, name, nodeID string) []*Backup {
	all, inconsistent := s.OwnBackups(), false
	for i, b := range slices.Backward(all) {
		switch v, _ := s.savedCopy(b, namespace, name, nodeID); {
		case v.Inconsistent != "":
			inconsistent = true
		case v.Consistent():
			return all[:i+1]
		case v.Snapshot != "" && !inconsistent:
			return all
		}
	}
	return all
}

// savedCopy returns a volume's entry in a backup, and the number of its entries. Without nodeID, it prefers a node that
// has left.
func (s *Snapshot) savedCopy(b *Backup, namespace, name, nodeID string) (found BackupVolume, copies int) {
	for _, v := range b.Volumes {
		if v.Namespace != namespace || v.Name != name || s.OfDeletedNamespace(v) {
			continue
		}

		copies++
		matches := nodeID == "" || v.NodeID == nodeID || s.RestoredTo(v.Key, v.NodeID, 0) == nodeID
		if matches && v.Snapshot != "" && (found.Snapshot == "" || s.nodeGone(v.NodeID)) {
			found = v
		}
	}
	return found, copies
}

func restoreCommand(namespace, name, backup, nodeID string) string {
	verb := fmt.Sprintf("backup restore --volume %s --at %s", wording.ShellQuote(name), backup)
	if nodeID != "" {
		verb += " --node " + wording.ShellQuote(nodeID)
	}
	return wording.Command(verb, namespace)
}

// RecoveryCommand returns the commands that give up a volume's unavailable data on a node and restore its backup. It
// returns "" if the data is available, if it may have survived on another node, or if no backup has it.
func (s *Snapshot) RecoveryCommand(key, nodeID string) string {
	o, v := s.VolumeOwner(key), s.Volume(key)
	survives := func(m PoolMember) bool { return m.NodeID != nodeID && m.HasData() && !s.nodeGone(m.NodeID) }
	if s.AwaitsNode(nodeID) || s.AwaitsRestore(key) || v != nil && v.Pool != nil &&
		slices.ContainsFunc(v.Pool.Members, survives) {
		return ""
	}

	first, lost := s.giveUpCommand(v, nodeID)
	if !lost {
		return ""
	}
	if v != nil { // it may have been saved on any node
		nodeID = ""
	}
	if restore := s.restoreCommandOn(o.Namespaces()[0], o.Name, nodeID); restore != "" {
		return first + restore
	}
	return ""
}

// giveUpCommand returns the prefix of RecoveryCommand. v is nil for a named volume.
func (s *Snapshot) giveUpCommand(v *Volume, nodeID string) (prefix string, lost bool) {
	switch {
	case s.nodeGone(nodeID):
		return "", true
	case s.Node(nodeID).Status == NodeStatusDown:
		return wording.Command("node remove", "", nodeID) + " && ", true // its successor may have its name
	case v != nil && (v.Missing || v.Pool != nil && s.lostOnLiveNode(v)):
		return wording.Command("volume delete --force", v.Namespace, v.Name) + " && ", true
	}
	return "", false
}

// orRecover returns the part of a remedy that offers RecoveryCommand, or "".
func (s *Snapshot) orRecover(v *Volume) string {
	if command := s.RecoveryCommand(v.Key(), v.NodeID); command != "" {
		return " or, if the data is permanently lost, restore its backup with `" + command + "`"
	}
	return ""
}

// AwaitsNamedVolume reports whether a job needs the data that a named volume has on a node that is down or removed.
func (s *Snapshot) AwaitsNamedVolume(key, nodeID string) bool {
	if n := s.Node(nodeID); n == nil || n.Status != NodeStatusDown || s.Volume(key) != nil {
		return false
	}

	for a := range s.AllocsByNode(nodeID) {
		j := s.Job(a.Namespace, a.JobID)
		current := j != nil && !j.Purge && a.CreateIndex >= j.CreateIndex && j.Group(a.TaskGroup) != nil
		if !current || OnEveryNode(j.Type) || s.RestoredTo(key, nodeID, a.CreateIndex) != nodeID {
			continue
		}
		if s.keepsDataOf(j, a, key) {
			return true
		}
	}
	return false
}

// keepsDataOf reports whether the replacement of an allocation is tied to its node by a named volume.
func (s *Snapshot) keepsDataOf(j *Job, a *Alloc, key string) bool {
	g := j.Group(a.TaskGroup)
	count := j.CountInForce(g)
	finished := RunsToEnd(j.Type) && s.JobStatus(j) == JobStatusDead
	if finished || !a.HasStarted() || count > 0 && a.Index >= count {
		return false
	}

	return slices.ContainsFunc(g.KeptOn(s.Node(a.NodeID), a.Index), func(name string) bool {
		return s.VolumeKey(a.Namespace, name, true) == key
	})
}
