package state

import (
	"fmt"
	"time"
)

// RenewalLevel is the cluster level from which login tokens expire and can be renewed.
const RenewalLevel = 4

// MaxTokenPeriod bounds the lifetime of a login token.
const MaxTokenPeriod = 10 * 366 * 24 * time.Hour

// RenewACLToken moves the expiry of a renewable token to one Period from now. The secret stays the same.
type RenewACLToken struct {
	AccessorID string
	Time       int64
}

func (c RenewACLToken) stamp() stamp {
	return stamp{kind: "RenewACLToken", level: RenewalLevel, at: c.Time, object: "token " + c.AccessorID}
}

func (c RenewACLToken) apply(t *tx) (any, error) {
	old := t.next.ACLTokenOf(c.AccessorID)
	switch {
	case old == nil || old.Expired(t.now):
		return nil, fmt.Errorf("renew token %q: %w", truncate(c.AccessorID, maxNameBytes), ErrNotFound)
	case old.Period <= 0:
		return nil, fmt.Errorf("renew token %q: it is not renewable: %w", old.AccessorID, ErrConflict)
	}
	row := *old
	row.TTL = time.Duration(t.now-row.Time) + row.Period
	tableOf[ACLToken](t.next).put(t, &row)
	return &row, nil
}
