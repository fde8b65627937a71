package backupapi

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// aloneRemedy names --volume, because neither flag can be combined with --job.
const aloneRemedy = "restore a copy with --volume and --as or, if the volumes need not match, each of them with " +
	"--volume and --alone"

// Choice is the result of ChooseRestore.
type Choice struct {
	Restores []state.StartRestore // of the requested volume, and then of the others of its allocation
	Warnings []string
}

// chooser selects the backup for one request.
type chooser struct {
	snap            *state.Snapshot
	namespace, name string
	req             *api.BackupRestoreRequest
	operator        bool
	onlyConsistent  bool
}

// ChooseRestore selects the newest matching backup that has a volume and the others of its allocation from one time.
// It prefers a consistent one, unless the request names a backup.
// Only an operator gets the backups of a deleted namespace of the same name.
func ChooseRestore(snap *state.Snapshot, namespace, name string, req *api.BackupRestoreRequest,
	operator bool) (Choice, error) {
	c := chooser{snap: snap, namespace: namespace, name: name, req: req, operator: operator}
	choice, err := c.newest()
	if err != nil {
		return Choice{}, err
	}
	return c.preferConsistent(choice), nil
}

func (c chooser) newest() (Choice, error) {
	snap, name, req := c.snap, c.name, c.req
	var skipped string

	for _, b := range slices.Backward(snap.Backups()) {
		tooNew := req.At != 0 && b.Time-b.Time%int64(time.Second) > req.At // users see whole seconds
		if tooNew || !b.Selectable(req.At) {
			continue
		}

		found := c.copies(b, name, req.Node)
		if len(found) > 1 {
			return Choice{}, errSeveralNodes(snap, found)
		}
		if len(found) == 0 || found[0].Snapshot == "" {
			continue
		}

		unit, err := c.savedUnit(b, found[0])
		if err != nil {
			return Choice{}, err
		}
		if c.onlyConsistent && slices.ContainsFunc(unit, func(v state.BackupVolume) bool { return !v.Consistent() }) {
			continue
		}

		other := ofAnotherTime(unit)
		if other == "" {
			return c.choose(b, unit, skipped), nil
		}
		skipped = cmp.Or(skipped, fmt.Sprintf("the partial backup %s has volumes %s and %s of one allocation from "+
			"different times", b.ID, name, other))
	}

	if skipped != "" {
		return Choice{}, api.NewError(api.CodeConflict, aloneRemedy, "%s", skipped)
	}
	return Choice{}, c.errNoBackup()
}

func (c chooser) errNoBackup() error {
	what := fmt.Sprintf("volume %.200q of namespace %s has no backup", c.name, c.namespace)
	if c.req.Node != "" {
		what += fmt.Sprintf(" from node %.200q", c.req.Node)
	}
	if c.req.At != 0 {
		what += " from before " + time.Unix(0, c.req.At).UTC().Format(time.RFC3339)
	}
	return api.NewError(api.CodeNotFound, "see `drover backup status` and `drover backup list`", "%s", what)
}

func (c chooser) copies(b *state.Backup, name, node string) []state.BackupVolume {
	hidden := func(v state.BackupVolume) bool { return !c.operator && c.snap.OfDeletedNamespace(v) }
	return slices.DeleteFunc(savedCopies(c.snap, b, c.namespace, name, node), hidden)
}

func (c chooser) key() string { return c.snap.VolumeKey(c.namespace, c.name, true) }

func (c chooser) alone() bool { return c.req.Alone || c.req.As != "" }

// currentNode returns the node that now has the data of which own is a backup.
func (c chooser) currentNode(own state.BackupVolume) string {
	if v := c.snap.Volume(c.key()); v != nil && v.NodeID != "" {
		return v.NodeID
	}
	return cmp.Or(c.snap.RestoredTo(c.key(), own.NodeID, 0), own.NodeID)
}

// unitKeys returns the unit of the requested volume. If no job writes to it any more, that is the unit in the backup.
func (c chooser) unitKeys(b *state.Backup, own state.BackupVolume) []string {
	include := func(key string) bool { return key == c.key() || c.snap.BacksUp(key) }
	units := c.snap.VolumeUnits(c.currentNode(own), include)
	keys := units[c.key()]
	if keys != nil {
		return keys
	}

	for _, v := range b.Volumes {
		oneInstant := own.Type == api.VolumeTypePool && v.Type == own.Type && v.Time == own.Time
		together := v.Unit == own.Unit && (own.Unit != "" || oneInstant)
		if !together || v.NodeID != own.NodeID {
			continue
		}
		if key := c.snap.VolumeKey(v.Namespace, v.Name, true); units[key] == nil { // or another job has it now
			keys = append(keys, key)
		}
	}
	return keys
}

// savedUnit returns own, followed by the entries of the volumes that must be restored with it.
func (c chooser) savedUnit(b *state.Backup, own state.BackupVolume) ([]state.BackupVolume, error) {
	unit := []state.BackupVolume{own}
	if c.alone() {
		return unit, nil
	}

	for _, key := range c.unitKeys(b, own) {
		o, v := c.snap.VolumeOwner(key), c.snap.Volume(key)
		hasRow := v != nil && !v.Deleted
		exists := hasRow || slices.Contains(o.Nodes, c.currentNode(own))
		found := slices.DeleteFunc(c.copies(b, o.Name, ""), func(saved state.BackupVolume) bool {
			anyNode := saved.Type != api.VolumeTypeNamed && (hasRow || saved.Error != "" || own.Error != "")
			return saved.Snapshot == "" || saved.NodeID != own.NodeID && !anyNode
		})

		switch foreign := o.Namespaces()[0] != c.namespace; {
		case key == c.key(), foreign && !exists:
		case foreign:
			return nil, api.NewError(api.CodeConflict, aloneRemedy,
				"an allocation writes to volume %s and to a volume of another namespace", c.name)
		case len(found) > 0:
			unit = append(unit, found[0])
		case exists:
			return nil, api.NewError(api.CodeConflict, aloneRemedy,
				"an allocation writes to volumes %s and %s, but backup %s lacks %[2]s", c.name, o.Name, b.ID)
		}
	}
	return unit, nil
}

// ofAnotherTime returns the name of a volume whose data a different backup has saved than that of the first, or "".
func ofAnotherTime(unit []state.BackupVolume) string {
	for _, v := range unit {
		if !v.SavedWith(unit[0]) {
			return v.Name
		}
	}
	return ""
}

func (c chooser) choose(b *state.Backup, unit []state.BackupVolume, skipped string) (choice Choice) {
	for _, v := range unit {
		choice.Restores = append(choice.Restores, state.StartRestore{Namespace: c.namespace,
			Name: cmp.Or(c.req.As, v.Name), Copy: c.req.As != "", Backup: b.ID, From: v})

		// The damage may not affect this snapshot, and earlier backups usually share its repository.
		if slices.Contains(c.snap.DamagedRepositories(b), v.Repository) {
			choice.Warnings = append(choice.Warnings, fmt.Sprintf("backup %s has volume %s in a damaged repository; "+
				"if the restore fails, cancel it and select another backup with --at", b.ID, v.Name))
		}
	}

	if skipped != "" {
		choice.Warnings = append(choice.Warnings, skipped+", so an earlier one is used")
	}
	choice.Warnings = slices.Concat(choice.Warnings, c.warnOfExcluded(unit[0]), c.warnOfPredecessor(b, unit[0]))
	return choice
}

func (c chooser) warnOfExcluded(own state.BackupVolume) (warnings []string) {
	if c.alone() {
		return nil
	}

	inNamespace := func(key string) bool { return c.snap.VolumeOwner(key).Namespaces()[0] == c.namespace }
	for _, key := range c.snap.VolumeUnits(c.currentNode(own), inNamespace)[c.key()] {
		if key != c.key() && !c.snap.BacksUp(key) {
			warnings = append(warnings, fmt.Sprintf("volume %s of the same allocation is excluded from backups, and "+
				"keeps its contents", c.snap.VolumeOwner(key).Name))
		}
	}
	return warnings
}

// warnOfPredecessor names the last backup of a deleted volume, if the newest one is of its successor.
func (c chooser) warnOfPredecessor(chosen *state.Backup, own state.BackupVolume) []string {
	if all := c.snap.Backups(); c.req.At != 0 && chosen != all[len(all)-1] {
		return nil
	}

	restored := func(r *state.VolumeRestore) bool { return r.Key == c.key() && r.Complete }
	if slices.ContainsFunc(c.snap.VolumeRestores(), restored) { // it continues the data of a backup
		return nil
	}

	v, absent := c.snap.Volume(c.key()), false
	for _, b := range slices.Backward(c.snap.OwnBackups()) {
		if b.ID >= chosen.ID {
			continue
		}
		found := c.copies(b, c.name, c.req.Node)
		absent = absent || len(found) == 0
		if len(found) != 1 || found[0].Snapshot == own.Snapshot {
			continue
		}

		old := found[0]
		createdSince := v != nil && b.CreateIndex < v.CreateIndex && v.CreateIndex < chosen.CreateIndex
		otherNode := own.Type == api.VolumeTypeNamed && old.NodeID != own.NodeID
		recreated := absent || createdSince || otherNode || own.Bytes == 0
		if recreated && old.Bytes > 0 {
			return []string{fmt.Sprintf("volume %s appears to have been created again after backup %s; for its "+
				"earlier data, add --at %[2]s", c.name, b.ID)}
		}
	}
	return nil
}
