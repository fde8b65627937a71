package state

import (
	"errors"
	"fmt"
)

// DataKey is an encryption key for variables. The newest key encrypts new versions, and older keys only decrypt. Keys
// are stored only in the Raft log and in snapshots.
type DataKey struct {
	ID          string // reveals nothing about the key
	Key         []byte
	Time        int64 // creation time, in cluster time
	CreateIndex uint64
	ModifyIndex uint64

	// SigningKey signs workload identities: an RSA private key in PKCS #8. It is removed once no valid token needs it.
	// From level 4 on.
	SigningKey []byte `json:",omitempty"`
}

// maxDataKeys limits the number of key rotations.
const maxDataKeys = 1000

func dataKeyTable() tableSpec[DataKey] {
	return tableSpec[DataKey]{
		name: "data-keys", key: func(k *DataKey) string { return k.ID },
		backup:   backupEncrypted,
		indexes:  func(k *DataKey) (*uint64, *uint64) { return &k.CreateIndex, &k.ModifyIndex },
		commands: []commandKind{command[TurnDataKey](), command[RetireSigningKeys]()},
		times:    func(k *DataKey) []int64 { return []int64{k.Time} },
	}
}

// DataKey returns the key with the given ID, or nil. A key can be missing after a restore of another cluster's backup.
func (s *Snapshot) DataKey(id string) *DataKey { return tableOf[DataKey](s).get(id) }

// NewestDataKey returns the active encryption key, or nil before the first variable is written.
func (s *Snapshot) NewestDataKey() (newest *DataKey) {
	for k := range tableOf[DataKey](s).all() {
		if newest == nil || k.CreateIndex > newest.CreateIndex {
			newest = k
		}
	}
	return newest
}

// TurnDataKey rotates the data key. If two commands name the same predecessor, only the first has an effect.
type TurnDataKey struct {
	RequestID string
	After     string // ID of the current key, or "" if there is none
	ID        string
	Key       []byte
	Time      int64

	SigningKey []byte `json:",omitempty"` // from level 4 on
}

func (c TurnDataKey) info() commandInfo {
	s := commandInfo{kind: "TurnDataKey", level: 3, at: c.Time, request: c.RequestID, object: "the data key"}
	if len(c.SigningKey) > 0 {
		s.level = IdentityLevel
	}
	return s
}

func (c TurnDataKey) apply(t *tx) (any, error) {
	last := ""
	if k := t.next.NewestDataKey(); k != nil {
		last = k.ID
	}
	all := tableOf[DataKey](t.next)
	switch {
	case checkName(c.ID) != nil || len(c.Key) != 32 || all.get(c.ID) != nil:
		return nil, fmt.Errorf("rotate the data key: %w", errors.Join(errors.New("invalid ID or key"), ErrInvalid))
	case last != c.After:
		return Done{Index: t.index}, nil
	case all.count() >= maxDataKeys:
		return nil, fmt.Errorf("rotate the data key: the cluster already has %d keys: %w", maxDataKeys, ErrLimit)
	}
	all.put(t, &DataKey{ID: c.ID, Key: c.Key, Time: t.now, SigningKey: c.SigningKey})
	t.ensureRecovery(c.Key)
	return Done{Index: t.index}, nil
}
