package state

import (
	"cmp"
	"fmt"
	"slices"
)

// QuotaStorageUsage returns the limits and usage of a quota for variables and volumes.
func (s *Snapshot) QuotaStorageUsage(q *Quota) []QuotaLine {
	variables := QuotaLine{Resource: "variables", Unit: "MiB", Limit: q.Resources().Storage.VariablesMB}
	variables.Used = wholeMB(s.variableBytes(q))
	return []QuotaLine{s.volumeUsage(q), variables}
}

// unsizedVolumeMB is what a volume counts that requests no capacity.
const unsizedVolumeMB = 1024

func (v *Volume) quotaMB() int { return int(cmp.Or(v.RequestedMB(), unsizedVolumeMB)) }

// volumeUsage adds up the capacity of the volumes that count against a quota.
func (s *Snapshot) volumeUsage(q *Quota) QuotaLine {
	line := QuotaLine{Resource: "host_volumes", Unit: "MiB", Limit: q.Resources().Storage.HostVolumesMB}
	namespaces := s.QuotaNamespaces(q.Name)
	for v := range s.Volumes() {
		if slices.Contains(namespaces, v.Namespace) && (v.NodeID != "" || v.Copy != nil) {
			line.Used += v.quotaMB()
		}
	}
	return line
}

// checkVolumeQuota refuses a new volume that exceeds the quota of its namespace.
func (s *Snapshot) checkVolumeQuota(v *Volume) error {
	q := s.QuotaOf(v.Namespace)
	if q == nil {
		return nil
	}
	if line := s.volumeUsage(q); !line.Allows(v.quotaMB()) {
		return fmt.Errorf("quota %q is exhausted: %s; request less with --capacity, or delete a volume: %w",
			q.Name, line.Shortage(v.quotaMB()), ErrConflict)
	}
	return nil
}

// wholeMB rounds bytes up to MiB.
func wholeMB(bytes int) int { return (bytes + 1<<20 - 1) >> 20 }

// variableBytes is the size of all stored versions of the variables that count against a quota.
func (s *Snapshot) variableBytes(q *Quota) (bytes int) {
	for _, namespace := range s.QuotaNamespaces(q.Name) {
		for v := range tableOf[Variable](s).prefixed(rowKey(namespace, "")) {
			bytes += len(v.Path) + len(v.Sealed)
		}
	}
	return bytes
}

// checkVariableQuota refuses a new version of a variable that exceeds the quota. dropped is the old version that it
// pushes out, if any.
func (s *Snapshot) checkVariableQuota(v, dropped *Variable) error {
	q := s.QuotaOf(v.Namespace)
	if q == nil || q.Resources().Storage.VariablesMB == 0 {
		return nil
	}
	more := len(v.Path) + len(v.Sealed)
	if dropped != nil {
		more -= len(dropped.Path) + len(dropped.Sealed)
	}
	limit := max(0, q.Resources().Storage.VariablesMB)
	if more <= 0 || wholeMB(s.variableBytes(q)+more) <= limit {
		return nil
	}
	return fmt.Errorf("write variable %q: quota %q allows %d MiB of variables, old versions included; "+
		"purge some, or raise storage.variables: %w", v.Path, q.Name, limit, ErrConflict)
}
