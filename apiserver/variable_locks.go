package apiserver

import (
	"cmp"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// writeOrLock performs the lock operation in the query, or else a plain write that keeps the caller's lock.
func (c *call) writeOrLock(w variableWrite, lock *api.VariableLock) (*api.Variable, error) {
	p := parser{values: c.query}
	acquire, renew, release := p.flag("lock-acquire"), p.flag("lock-renew"), p.flag("lock-release")
	switch {
	case p.err != nil:
		return nil, p.err
	case acquire && (renew || release) || renew && release:
		return nil, api.NewError(api.CodeInvalid, "use one of them",
			"the parameters lock-acquire, lock-renew and lock-release are mutually exclusive")
	case acquire:
		return c.acquireLock(w, lock)
	case (renew || release) && w.lockID == "":
		return nil, api.NewError(api.CodeInvalid, "send the Lock that lock-acquire returned", "Lock.ID is required")
	case renew:
		return c.renewLock(w.lockID)
	case release:
		w.items, w.keepItems = nil, true
	case w.lockID != "":
		w.lock = &state.VariableLock{ID: w.lockID}
	}
	return c.writeVariable(w)
}

// Limits on the TTL and the delay of a lock.
const (
	minLockTime     = time.Second
	defaultLockTime = 15 * time.Second
	maxLockTime     = 24 * time.Hour
)

func lockTime(field, text string) (time.Duration, error) {
	d, err := time.ParseDuration(cmp.Or(text, "0"))
	if err != nil || d != 0 && d < minLockTime || d > maxLockTime {
		return 0, api.NewError(api.CodeInvalid, "", "Lock.%s must be a duration between %s and %s, got %.40q", field,
			minLockTime, maxLockTime, text)
	}
	return cmp.Or(d, defaultLockTime), nil
}

// acquireLock locks a variable, and creates it if necessary. A request without items keeps the stored ones.
func (c *call) acquireLock(w variableWrite, req *api.VariableLock) (_ *api.Variable, err error) {
	w.lock = &state.VariableLock{ID: newUUID()}
	w.lockID, w.keepItems = "", len(w.items) == 0
	if w.lock.TTL, err = lockTime("TTL", req.TTL); err != nil {
		return nil, err
	}
	if w.lock.Delay, err = lockTime("LockDelay", req.LockDelay); err != nil {
		return nil, err
	}
	snap := c.s.b.State.Snapshot()
	if _, retried := snap.Answered(c.requestID); !retried { // contenders poll, and need no log entry to be refused
		if err := snap.Variable(c.opts.namespace, c.id()).CheckLock(c.id(), "", c.clusterNow(snap)); err != nil {
			return nil, err
		}
	}
	return c.writeVariable(w)
}

func (c *call) renewLock(id string) (*api.Variable, error) {
	_, err := c.commit(state.RenewVariableLock{Namespace: c.opts.namespace, Path: c.id(), LockID: id,
		Time: c.s.b.Now()})
	if err != nil {
		return nil, err
	}
	return c.writtenVariable(nil, id), nil
}

// lockView describes the lock of a variable, or returns nil if none is held. The ID is shown to a caller who already
// has it, and to a management token, which may need to break the lock.
func (c *call) lockView(snap *state.Snapshot, v *state.Variable, knownID string) *api.VariableLock {
	lock := v.HeldLock(c.clusterNow(snap))
	if lock == nil {
		return nil
	}
	view := &api.VariableLock{TTL: lock.TTL.String(), LockDelay: lock.Delay.String()}
	if lock.ID == knownID || c.grant.All() {
		view.ID = lock.ID
	}
	return view
}
