package state

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// AttrRestic is the node attribute with the version of restic. A node without it cannot back up or restore volumes.
const AttrRestic = "backup.restic.version"

// BacksUp reports whether a volume has not been excluded from off-site backups. It ignores the volume's type.
func (s *Snapshot) BacksUp(key string) bool {
	if v := s.Volume(key); v != nil {
		return !v.NoBackup
	}
	return !s.VolumeOwner(key).NoBackup
}

// NoBackup reports whether the request excludes its volume from off-site backups.
func (v *VolumeRequest) NoBackup() bool { return v.Backup != nil && !*v.Backup }

// names reports whether an allocation of any index would mount the volume with a name.
func (v *VolumeRequest) names(name string) bool {
	index := 0
	if rest, indexed := strings.CutPrefix(name, v.Source+"["); indexed {
		index, _ = strconv.Atoi(strings.TrimSuffix(rest, "]")) // other names fail the comparison below
	}
	return name == v.SourceOf(index)
}

// configureBackup applies the backup attribute of a request by the rules of configureVolumes.
func (t *tx) configureBackup(namespace string, before, r *VolumeRequest) {
	if before.Backup == nil && r.Backup == nil {
		return
	}
	for _, v := range slices.Collect(tableOf[Volume](t.next).candidates(volumeLabel(r.SourceOf(0)))) {
		owned := t.next.VolumeOwner(v.Key()).Namespaces()[0] == namespace
		if owned && r.names(v.Name) && !v.Remote() && !v.Deleted {
			t.excludeVolume(*v, r.NoBackup())
		}
	}
}

func (t *tx) excludeVolume(v Volume, exclude bool) {
	if v.NoBackup != exclude {
		v.NoBackup = exclude
		t.putVolume(&v)
	}
}

// setBackup includes a pool, created or named volume in off-site backups, or excludes it.
func (t *tx) setBackup(key string, include bool) error {
	switch v, o := t.next.Volume(key), *t.next.VolumeOwner(key); {
	case v != nil && v.Deleted, !t.next.VolumeExists(key):
		return ErrNotFound
	case v != nil && !v.Remote():
		t.excludeVolume(*v, !include)
	case v == nil && len(o.Nodes) > 0:
		o.NoBackup = !include
		t.putOwner(&o)
	default:
		return fmt.Errorf("host volumes, shares and CSI volumes are never backed up: %w", ErrConflict)
	}
	return nil
}
