package state

import (
	"fmt"
	"time"
)

// replaceLock changes the lock of a variable's newest version.
func (c PutVariable) replaceLock(t *tx, old *Variable, lock *VariableLock) (any, error) {
	if old == nil || old.ModifyIndex != c.LockOnlyAt {
		return nil, fmt.Errorf("write variable %q: %w", c.Variable.Path, ErrOvertaken)
	}

	all, v := tableOf[Variable](t.next), *old
	v.Lock, v.LockIndex = lock, t.index
	all.insert(&v)
	all.changed(t, all.key(&v))
	t.changes.dirty = true
	return Done{Index: t.index}, nil
}

// VariableLock is a lease on a variable. While it is held, only its holder can write the variable.
type VariableLock struct {
	ID    string        // known only to the holder
	TTL   time.Duration // the holder must renew the lock within this time
	Delay time.Duration // how long an expired lock still excludes others, so that its holder can stop working
	Time  int64         // cluster time of the acquisition or the last renewal
}

// HeldLock returns the lock that excludes other writers at the given cluster time, or nil. v may be nil.
func (v *Variable) HeldLock(now int64) *VariableLock {
	if v == nil || v.Lock == nil || v.Lock.Time+int64(v.Lock.TTL+v.Lock.Delay) <= now {
		return nil
	}
	return v.Lock
}

// CheckLock returns ErrConflict unless id is the ID of the held lock, or "" if none is held. v may be nil.
func (v *Variable) CheckLock(path, id string, now int64) error {
	switch held := v.HeldLock(now); {
	case held == nil && id != "":
		return fmt.Errorf("variable %q: the lock was released or has expired: %w", path, ErrConflict)
	case held != nil && held.ID != id:
		return fmt.Errorf("variable %q: another client holds its lock: %w", path, ErrConflict)
	}
	return nil
}

// applyLock checks that the writer may replace old, and starts the lease of a newly acquired lock.
func (c PutVariable) applyLock(old, next *Variable, now int64) error {
	if err := old.CheckLock(next.Path, c.LockID, now); err != nil || next.Lock == nil {
		return err
	}
	if c.LockID != "" {
		next.Lock = old.Lock
		return nil
	}
	lock := *next.Lock
	lock.Time = now
	next.Lock = &lock
	return nil
}

// RenewVariableLock restarts the TTL of a lock. The variable's ModifyIndex stays the same, so that a renewal neither
// wakes its readers nor fails a check-and-set.
type RenewVariableLock struct {
	Namespace, Path string
	LockID          string
	Time            int64
}

func (c RenewVariableLock) info() commandInfo {
	return commandInfo{kind: "RenewVariableLock", level: 4, at: c.Time, object: "variable " + c.Path}
}

func (c RenewVariableLock) apply(t *tx) (any, error) {
	old := t.next.Variable(c.Namespace, c.Path)
	if err := old.CheckLock(c.Path, c.LockID, t.now); err != nil {
		return nil, err
	}
	held := old.HeldLock(t.now)
	if held == nil || held.Time+int64(held.TTL) <= t.now {
		return nil, fmt.Errorf("variable %q: the lock has expired: %w", c.Path, ErrConflict)
	}
	v, lock := *old, *held
	lock.Time = t.now
	v.Lock = &lock
	tableOf[Variable](t.next).insert(&v)
	return Done{Index: t.index}, nil
}
