package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// SigningKeyDelay is how long a new signing key is published before it replaces the previous one, so that those who
// cache the public keys know it in time.
const SigningKeyDelay = 10 * time.Minute

// SigningKeys returns the data keys that have a signing key, oldest first. Each of them verifies tokens.
func (s *Snapshot) SigningKeys() (keys []*DataKey) {
	for k := range tableOf[DataKey](s).all() {
		if len(k.SigningKey) > 0 {
			keys = append(keys, k)
		}
	}
	slices.SortFunc(keys, func(a, b *DataKey) int { return cmp.Compare(a.CreateIndex, b.CreateIndex) })
	return keys
}

// ActiveSigningKey returns the key that signs tokens at the given cluster time, or nil if there is none yet.
func (s *Snapshot) ActiveSigningKey(now int64) (active *DataKey) {
	for _, k := range s.SigningKeys() {
		if active == nil || k.Time+int64(SigningKeyDelay) <= now {
			active = k
		}
	}
	return active
}

// UnusedSigningKeys returns the IDs of the replaced signing keys from which no allocation can have a valid token.
func (s *Snapshot) UnusedSigningKeys(now int64) (ids []string) {
	keys := s.SigningKeys()
	if len(keys) < 2 {
		return nil
	}
	holders := s.tokenHolders()
	for i, next := range keys[1:] {
		replaced := next.Time + int64(SigningKeyDelay)
		needed := replaced > now
		for ttl, since := range holders {
			needed = needed || since <= replaced && (ttl == 0 || replaced+int64(ttl) > now)
		}
		if !needed {
			ids = append(ids, keys[i].ID)
		}
	}
	return ids
}

// tokenHolders returns, for each lifetime of a token, the creation time of the oldest allocation that may have one.
func (s *Snapshot) tokenHolders() map[time.Duration]int64 {
	oldest := map[time.Duration]int64{}
	for a := range s.allocs.inCreationOrder() {
		if !a.IsToRun() && !s.Holds(a) { // one that is lost but not stopped may come back with its node
			continue
		}
		j := s.JobVersion(a.Namespace, a.JobID, a.JobVersion)
		if j == nil || j.Group(a.TaskGroup) == nil {
			continue
		}
		tasks := j.Group(a.TaskGroup).Tasks
		for i := range tasks {
			for _, w := range tasks[i].Identities {
				if since, ok := oldest[w.TTL]; !ok || a.CreateTime < since {
					oldest[w.TTL] = a.CreateTime
				}
			}
		}
	}
	return oldest
}

// RetireSigningKeys removes signing keys. Their data keys remain, to decrypt variables.
type RetireSigningKeys struct {
	Term uint64
	IDs  []string
	Time int64
}

func (c RetireSigningKeys) info() commandInfo {
	return commandInfo{kind: "RetireSigningKeys", level: IdentityLevel, at: c.Time, leader: true, term: c.Term}
}

func (c RetireSigningKeys) apply(t *tx) (any, error) {
	if active := t.next.ActiveSigningKey(t.now); active != nil && slices.Contains(c.IDs, active.ID) {
		return nil, fmt.Errorf("retire signing key %s: it is in use: %w", active.ID, ErrConflict)
	}
	for _, id := range c.IDs {
		if old := t.next.DataKey(id); old != nil && len(old.SigningKey) > 0 {
			key := *old
			key.SigningKey = nil
			tableOf[DataKey](t.next).put(t, &key)
		}
	}
	return Done{Index: t.index}, nil
}
