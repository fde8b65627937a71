package state

import (
	"fmt"
	"iter"
	"strings"

	"github.com/drover-io/drover/state/feature"
)

// Variable is one version of a cluster variable. Its value is encrypted, and servers decrypt it only for authorized
// readers, so it does not appear in the Raft log or wherever rows are shown.
type Variable struct {
	Namespace   string
	Path        string // "app/db"
	Version     uint64 // from 1
	Sealed      []byte
	DataKey     string // ID of the DataKey that decrypts Sealed
	CreateTime  int64  // cluster time of the first version
	ModifyTime  int64  // cluster time of this version
	CreateIndex uint64
	ModifyIndex uint64

	Lock *VariableLock `json:",omitempty"` // only that of the newest version counts; from level 4 on
	// LockIndex is the Raft index at which the lock was last changed without a new version. ModifyIndex stays that of
	// the items, because tasks read the version that was current at an index. From level 5 on.
	LockIndex uint64 `json:",omitempty"`
	// Changed holds, by VariableKeyID, the Raft index at which a key was last added, changed or removed. Without it,
	// all keys count as changed by this version. From level 6 on.
	Changed map[string]uint64 `json:",omitempty"`
	// Restored holds the ValueIndex of the keys whose last change returned to an earlier value. From level 6 on.
	Restored map[string]uint64 `json:",omitempty"`
}

// LockOnlyLevel is the feature level from which a variable's lock can change without a new version.
const LockOnlyLevel = feature.LockOnly

// LastIndex returns the Raft index of the last write of the items or the lock. Clients see it as the ModifyIndex.
func (v *Variable) LastIndex() uint64 { return max(v.ModifyIndex, v.LockIndex) }

// Limits on variables.
const (
	MaxVariableBytes    = 64 << 10 // total size of a variable's keys and values
	MaxVariableVersions = 10       // versions kept per variable
	maxVariableRows     = 500_000
	maxEncryptedBytes   = 8 * MaxVariableBytes // JSON may write one byte as six
	maxVariablePath     = 512
)

// ErrOvertaken is returned when another version was written after this one was encrypted. It wraps ErrConflict.
var ErrOvertaken = fmt.Errorf("modified concurrently (%w)", ErrConflict)

func variableTable() tableSpec[Variable] {
	return tableSpec[Variable]{
		name: "variables", key: func(v *Variable) string { return versionKey(v.Namespace, v.Path, v.Version) },
		backup:  backupPlain,
		indexes: func(v *Variable) (*uint64, *uint64) { return &v.CreateIndex, &v.ModifyIndex },
		commands: []commandKind{command[PutVariable](), command[DeleteVariable](), command[RenewVariables](),
			command[RenewVariableLock]()},
		times: func(v *Variable) []int64 {
			if v.Lock != nil {
				return []int64{v.CreateTime, v.ModifyTime, v.Lock.Time}
			}
			return []int64{v.CreateTime, v.ModifyTime}
		},
	}
}

// Variable returns the newest version of a variable, or nil.
func (s *Snapshot) Variable(namespace, path string) *Variable {
	for v := range s.VariableVersions(namespace, path) {
		return v
	}
	return nil
}

// VariableAt returns the version of a variable that was current at index. If all stored versions are newer, it returns
// the oldest.
func (s *Snapshot) VariableAt(namespace, path string, index uint64) (at *Variable) {
	for at = range s.VariableVersions(namespace, path) {
		if at.ModifyIndex <= index {
			return at
		}
	}
	return at
}

// VariableVersions yields the stored versions of a variable, newest first.
func (s *Snapshot) VariableVersions(namespace, path string) iter.Seq[*Variable] {
	return func(yield func(*Variable) bool) {
		prefix := rowKey(namespace, path) + "\x00"
		tableOf[Variable](s).rows.Descend(prefix+"g", func(key string, e entry) bool {
			return strings.HasPrefix(key, prefix) && yield(rowOf[Variable](e))
		})
	}
}

// Variables yields the newest version of each variable in a namespace ("*" means all) whose path starts with prefix,
// sorted by namespace and path.
func (s *Snapshot) Variables(namespace, prefix string) iter.Seq[*Variable] {
	from := rowKey(namespace, prefix)
	if namespace == "*" {
		from = ""
	}
	return func(yield func(*Variable) bool) {
		var last *Variable
		for v := range tableOf[Variable](s).prefixed(from) {
			if !strings.HasPrefix(v.Path, prefix) {
				continue
			}
			if last != nil && (last.Path != v.Path || last.Namespace != v.Namespace) && !yield(last) {
				return
			}
			last = v
		}
		if last != nil {
			yield(last)
		}
	}
}

// VariablesIndex returns an upper bound on the Raft index at which a variable was last written or deleted, or 0 if
// there has never been one.
func (s *Snapshot) VariablesIndex() uint64 {
	if t := tableOf[Variable](s); t.modifyIndex > 0 || t.count() > 0 {
		return changedAt[Variable](s)
	}
	return 0
}

// CheckVariablePath returns an error if path is not a valid variable path.
func CheckVariablePath(path string) error {
	if path == "" || len(path) > maxVariablePath {
		return fmt.Errorf("the path of a variable must be 1 to %d bytes long: %w", maxVariablePath, ErrInvalid)
	}
	for part := range strings.SplitSeq(path, "/") {
		if err := checkWideName(part, "*"); err != nil {
			return fmt.Errorf("variable %q: each part of its path %w: %w", truncate(path, maxNameBytes), err,
				ErrInvalid)
		}
	}
	return nil
}

// PutVariable writes the next version of a variable.
type PutVariable struct {
	RequestID  string
	Variable   *Variable // its Raft indexes and timestamps are ignored
	CheckIndex *uint64   `json:",omitempty"` // required LastIndex; 0 if it must not exist, nil for any
	Time       int64
	// LockID is the ID of the lock that the writer holds. The lock is released unless Variable has it too. From level 4
	// on.
	LockID string `json:",omitempty"`
	// LockOnlyAt, if set, is the ModifyIndex of the newest version, which already has the items of Variable. The
	// command then changes only the lock of that version. From level 5 on.
	LockOnlyAt uint64 `json:",omitempty"`
	// Changes is the difference from the previous version, if the writer has determined it. From level 6 on.
	Changes *KeyChanges `json:",omitempty"`
}

func (c PutVariable) info() commandInfo {
	s := commandInfo{kind: "PutVariable", level: 3, at: c.Time, request: c.RequestID}
	if c.Variable != nil {
		s.object = "variable " + c.Variable.Path
		if c.Variable.Lock != nil || c.LockID != "" {
			s.level = 4
		}
		if c.LockOnlyAt != 0 || c.Variable.LockIndex != 0 {
			s.level = LockOnlyLevel
		}
		if c.Changes != nil || c.Variable.Changed != nil || c.Variable.Restored != nil {
			s.level = feature.PodVariables
		}
	}
	return s
}

func (c PutVariable) apply(t *tx) (any, error) {
	if c.Variable == nil || checkName(c.Variable.Namespace) != nil || len(c.Variable.Sealed) == 0 ||
		len(c.Variable.Sealed) > maxEncryptedBytes || tableOf[DataKey](t.next).get(c.Variable.DataKey) == nil {
		return nil, fmt.Errorf("write variable: the value is not encrypted or the namespace is invalid: %w", ErrInvalid)
	}
	if err := CheckVariablePath(c.Variable.Path); err != nil {
		return nil, err
	}
	if err := t.next.checkNotDeleted(c.Variable.Namespace); err != nil {
		return nil, err
	}
	all, v := tableOf[Variable](t.next), *c.Variable
	v.CreateIndex = 0
	v.CreateTime = t.now
	v.ModifyTime = t.now
	old := t.next.Variable(v.Namespace, v.Path)
	v.Changed, v.Restored = c.Changes.after(old, t.index)
	last := uint64(0)
	if old != nil {
		v.CreateIndex = old.CreateIndex
		v.CreateTime = old.CreateTime
		last = old.Version
	}
	if err := c.applyLock(old, &v, t.now); err != nil {
		return nil, err
	}
	switch err := old.checkIndex(v.Path, c.CheckIndex); {
	case err != nil:
		return nil, err
	case c.LockOnlyAt != 0:
		return c.replaceLock(t, old, v.Lock)
	case v.Version != last+1:
		return nil, fmt.Errorf("write variable %q: %w", v.Path, ErrOvertaken)
	case all.count() >= maxVariableRows:
		return nil, fmt.Errorf("write variable %q: the cluster already stores the maximum of %d variable versions; "+
			"purge unused variables: %w", v.Path, maxVariableRows, ErrLimit)
	}
	dropped := t.next.versionDroppedBy(&v)
	if err := t.next.checkVariableQuota(&v, dropped); err != nil {
		return nil, err
	}
	all.put(t, &v)
	if dropped != nil {
		all.remove(t, all.key(dropped))
	}
	t.ensureNamespace(v.Namespace)
	t.changes.dirty = true // reconcile the jobs that read it
	return Done{Index: t.index}, nil
}

// versionDroppedBy returns the oldest version of a variable if storing a new one removes it, and otherwise nil.
func (s *Snapshot) versionDroppedBy(v *Variable) *Variable {
	if v.Version <= MaxVariableVersions {
		return nil
	}
	return tableOf[Variable](s).get(versionKey(v.Namespace, v.Path, v.Version-MaxVariableVersions))
}

// checkIndex implements check-and-set. It returns ErrIndexMismatch unless expected is nil or equals the variable's
// LastIndex. v may be nil, which counts as index 0.
func (v *Variable) checkIndex(path string, expected *uint64) error {
	index := uint64(0)
	if v != nil {
		index = v.LastIndex()
	}
	if expected == nil || *expected == index {
		return nil
	}
	return fmt.Errorf("variable %q is at index %d, not %d: %w", path, index, *expected, ErrIndexMismatch)
}

// DeleteVariable removes a variable with all its versions.
type DeleteVariable struct {
	RequestID       string
	Namespace, Path string
	CheckIndex      *uint64 `json:",omitempty"` // see PutVariable
	Time            int64
}

func (c DeleteVariable) info() commandInfo {
	return commandInfo{kind: "DeleteVariable", level: 3, at: c.Time, request: c.RequestID, object: "variable " + c.Path}
}

func (c DeleteVariable) apply(t *tx) (any, error) {
	newest := t.next.Variable(c.Namespace, c.Path)
	if newest == nil {
		return nil, fmt.Errorf("purge variable %q: %w", truncate(c.Path, maxNameBytes), ErrNotFound)
	}
	if err := newest.checkIndex(c.Path, c.CheckIndex); err != nil {
		return nil, err
	}
	if err := newest.CheckLock(c.Path, "", t.now); err != nil {
		return nil, err
	}
	all := tableOf[Variable](t.next)
	for n := newest.Version; n > 0 && n+MaxVariableVersions > newest.Version; n-- {
		if key := versionKey(c.Namespace, c.Path, n); all.get(key) != nil {
			all.remove(t, key)
		}
	}
	t.changes.dirty = true
	return Done{Index: t.index}, nil
}
