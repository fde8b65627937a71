package state

import (
	"errors"
	"fmt"
	"iter"
	"strings"
)

// Variable is one version of a variable. What it says is sealed: servers open it for those who may read it, so that
// neither the log nor anything else that shows rows tells it.
type Variable struct {
	Namespace   string
	Path        string // "app/db"
	Version     uint64 // from 1
	Sealed      []byte
	DataKey     string // ID of the DataKey that opens it
	CreateTime  int64  // of the first version, cluster time
	ModifyTime  int64  // of this one
	CreateIndex uint64
	ModifyIndex uint64
}

// Bounds of variables.
const (
	MaxVariableBytes    = 64 << 10 // of all names and values of one
	MaxVariableVersions = 10       // that are kept of one
	maxVariableRows     = 500_000
	maxSealedBytes      = 8 * MaxVariableBytes // JSON may write one byte as six
	maxVariablePath     = 512
)

// ErrOvertaken says that another version was written since this one was sealed. It is an ErrConflict.
var ErrOvertaken = fmt.Errorf("written by somebody else meanwhile (%w)", ErrConflict)

func variableTable() kind[Variable] {
	return kind[Variable]{
		name: "variables", key: func(v *Variable) string { return versionKey(v.Namespace, v.Path, v.Version) },
		indexes:  func(v *Variable) (*uint64, *uint64) { return &v.CreateIndex, &v.ModifyIndex },
		commands: []commandKind{command[PutVariable](), command[DeleteVariable](), command[RenewVariables]()},
		times:    func(v *Variable) []int64 { return []int64{v.CreateTime, v.ModifyTime} },
	}
}

// Variable is the newest version of a variable, nil for none.
func (s *Snapshot) Variable(namespace, path string) *Variable {
	for v := range s.VariableVersions(namespace, path) {
		return v
	}
	return nil
}

// VariableAt is a variable as it was at an index: the oldest version that is kept where that is newer.
func (s *Snapshot) VariableAt(namespace, path string, index uint64) (at *Variable) {
	for at = range s.VariableVersions(namespace, path) {
		if at.ModifyIndex <= index {
			return at
		}
	}
	return at
}

// VariableVersions yields the versions of a variable that are kept, newest first.
func (s *Snapshot) VariableVersions(namespace, path string) iter.Seq[*Variable] {
	return func(yield func(*Variable) bool) {
		prefix := rowKey(namespace, path) + "\x00"
		tableOf[Variable](s).rows.Descend(prefix+"g", func(key string, e entry[Variable]) bool {
			return strings.HasPrefix(key, prefix) && yield(e.row)
		})
	}
}

// Variables yields the newest version of each variable of a namespace ("*" means all) whose path starts with prefix, in
// their order.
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

// VariablesIndex is the Raft index at which a variable was last written or removed, or a later one; 0 while there never
// was one.
func (s *Snapshot) VariablesIndex() uint64 {
	if t := tableOf[Variable](s); t.at > 0 || t.count() > 0 {
		return changedAt[Variable](s)
	}
	return 0
}

// CheckVariablePath refuses what cannot be the path of a variable.
func CheckVariablePath(path string) error {
	if path == "" || len(path) > maxVariablePath {
		return fmt.Errorf("the path of a variable must have 1 to %d bytes: %w", maxVariablePath, ErrInvalid)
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
	Variable   *Variable // its indexes and times are the cluster's
	CheckIndex *uint64   `json:",omitempty"` // ModifyIndex that it must have, 0 for none yet; nil for any
	Time       int64
}

func (c PutVariable) stamp() stamp {
	s := stamp{kind: "PutVariable", level: 3, at: c.Time, request: c.RequestID}
	if c.Variable != nil {
		s.object = "variable " + c.Variable.Path
	}
	return s
}

func (c PutVariable) apply(t *tx) (any, error) {
	if c.Variable == nil || checkName(c.Variable.Namespace) != nil || len(c.Variable.Sealed) == 0 ||
		len(c.Variable.Sealed) > maxSealedBytes || tableOf[DataKey](t.next).get(c.Variable.DataKey) == nil {
		return nil, fmt.Errorf("write a variable: it is not sealed, or has no namespace: %w", ErrInvalid)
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
	last := uint64(0)
	if old != nil {
		v.CreateIndex = old.CreateIndex
		v.CreateTime = old.CreateTime
		last = old.Version
	}
	switch err := old.check(v.Path, c.CheckIndex); {
	case err != nil:
		return nil, err
	case v.Version != last+1:
		return nil, fmt.Errorf("write variable %q: %w", v.Path, ErrOvertaken)
	case all.count() >= maxVariableRows:
		return nil, fmt.Errorf("write variable %q: the cluster has %d versions of variables, which is all it keeps; "+
			"purge some: %w", v.Path, maxVariableRows, ErrLimit)
	}
	dropped := t.next.versionDroppedBy(&v)
	if err := t.next.checkVariableQuota(&v, dropped); err != nil {
		return nil, err
	}
	all.put(t, &v)
	if dropped != nil {
		all.remove(t, all.key(dropped))
	}
	t.wantNamespace(v.Namespace)
	t.changes.dirty = true // jobs that read it are looked at
	return Done{Index: t.index}, nil
}

// versionDroppedBy returns the oldest version of a variable if storing a new one removes it, and otherwise nil.
func (s *Snapshot) versionDroppedBy(v *Variable) *Variable {
	if v.Version <= MaxVariableVersions {
		return nil
	}
	return tableOf[Variable](s).get(versionKey(v.Namespace, v.Path, v.Version-MaxVariableVersions))
}

// check compares a variable, nil for none, with the index that its writer has seen.
func (v *Variable) check(path string, seen *uint64) error {
	index := uint64(0)
	if v != nil {
		index = v.ModifyIndex
	}
	if seen == nil || *seen == index {
		return nil
	}
	return fmt.Errorf("variable %q: it is at index %d, not %d: %w", path, index, *seen, ErrIndexMismatch)
}

// DeleteVariable removes a variable with all its versions.
type DeleteVariable struct {
	RequestID       string
	Namespace, Path string
	CheckIndex      *uint64 `json:",omitempty"` // as of PutVariable
	Time            int64
}

func (c DeleteVariable) stamp() stamp {
	return stamp{kind: "DeleteVariable", level: 3, at: c.Time, request: c.RequestID, object: "variable " + c.Path}
}

func (c DeleteVariable) apply(t *tx) (any, error) {
	newest := t.next.Variable(c.Namespace, c.Path)
	if newest == nil {
		return nil, fmt.Errorf("purge variable %q: %w", truncate(c.Path, maxNameBytes), ErrNotFound)
	}
	if err := newest.check(c.Path, c.CheckIndex); err != nil {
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

// RenewVariables is the leader's grant to running allocations: they read their variables as they are now and, from
// level 4 on, carry out their pending restarts.
type RenewVariables struct {
	Term   uint64
	Allocs []string
	Time   int64
}

func (c RenewVariables) stamp() stamp {
	return stamp{kind: "RenewVariables", level: 3, at: c.Time, leader: true, term: c.Term}
}

func (c RenewVariables) apply(t *tx) (any, error) {
	var told []*Alloc
	for _, id := range c.Allocs {
		if old := t.next.Alloc(id); old != nil && old.IsToRun() {
			told = append(told, t.withHealthReset(old))
		}
	}
	t.changeInPlace(told, func(g *AllocGroup) { g.VariablesIndex = t.index })
	return Done{Index: t.index}, nil
}

// DataKey seals variables. The newest one does, the others open what they have sealed. Nothing but the log and its
// snapshots ever holds one.
type DataKey struct {
	ID          string // says nothing of the key
	Key         []byte
	Time        int64 // when it came, cluster time
	CreateIndex uint64
	ModifyIndex uint64
}

// maxDataKeys bounds how often the key may turn.
const maxDataKeys = 1000

func dataKeyTable() kind[DataKey] {
	return kind[DataKey]{
		name: "data-keys", key: func(k *DataKey) string { return k.ID },
		indexes:  func(k *DataKey) (*uint64, *uint64) { return &k.CreateIndex, &k.ModifyIndex },
		commands: []commandKind{command[TurnDataKey]()},
		times:    func(k *DataKey) []int64 { return []int64{k.Time} },
	}
}

// DataKey is the key with that ID, nil for none: a backup of another cluster comes without its keys.
func (s *Snapshot) DataKey(id string) *DataKey { return tableOf[DataKey](s).get(id) }

// NewestDataKey is the key that seals, nil before the first variable.
func (s *Snapshot) NewestDataKey() (newest *DataKey) {
	for k := range tableOf[DataKey](s).all() {
		if newest == nil || k.CreateIndex > newest.CreateIndex {
			newest = k
		}
	}
	return newest
}

// TurnDataKey has another key seal from now on. Of two that follow the same one the first counts.
type TurnDataKey struct {
	RequestID string
	After     string // ID of the key that sealed until now, "" for none
	ID        string
	Key       []byte
	Time      int64
}

func (c TurnDataKey) stamp() stamp {
	return stamp{kind: "TurnDataKey", level: 3, at: c.Time, request: c.RequestID, object: "the data key"}
}

func (c TurnDataKey) apply(t *tx) (any, error) {
	last := ""
	if k := t.next.NewestDataKey(); k != nil {
		last = k.ID
	}
	all := tableOf[DataKey](t.next)
	switch {
	case checkName(c.ID) != nil || len(c.Key) != 32 || all.get(c.ID) != nil:
		return nil, fmt.Errorf("turn the data key: %w", errors.Join(errors.New("bad ID or key"), ErrInvalid))
	case last != c.After:
		return Done{Index: t.index}, nil
	case all.count() >= maxDataKeys:
		return nil, fmt.Errorf("turn the data key: there are %d: %w", maxDataKeys, ErrLimit)
	}
	all.put(t, &DataKey{ID: c.ID, Key: c.Key, Time: t.now})
	t.wantRecovery(c.Key)
	return Done{Index: t.index}, nil
}
