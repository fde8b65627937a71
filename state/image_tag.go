package state

import (
	"fmt"
	"iter"

	"github.com/drover-io/drover/state/feature"
)

// TagDigest is the digest that an unpinned tag last had. Nodes use it only if the registry fails. From level 6 on.
type TagDigest struct {
	Key         string // identifies the namespace, the node pool and the tag
	Digest      string
	Confirmed   bool  // the registry gave the digest to a leader; otherwise, a node reported it
	Since       int64 // cluster time at which the leader recorded this digest
	CreateIndex uint64
	ModifyIndex uint64
}

func tagDigestTable() tableSpec[TagDigest] {
	return tableSpec[TagDigest]{
		name: "tag-digests", key: func(d *TagDigest) string { return d.Key },
		backup:   backupPlain,
		indexes:  func(d *TagDigest) (*uint64, *uint64) { return &d.CreateIndex, &d.ModifyIndex },
		commands: []commandKind{command[UpdateTagDigests]()},
	}
}

// TagDigest returns the row with the given key, or nil.
func (s *Snapshot) TagDigest(key string) *TagDigest { return tableOf[TagDigest](s).get(key) }

// TagDigests yields the digests of all unpinned tags, sorted by key.
func (s *Snapshot) TagDigests() iter.Seq[*TagDigest] { return tableOf[TagDigest](s).all() }

// UpdateTagDigests records the digests of unpinned tags, and deletes those of tags that no job version has.
type UpdateTagDigests struct {
	Term   uint64
	Put    []TagDigest
	Delete []string // keys
	Time   int64
}

func (c UpdateTagDigests) info() commandInfo {
	return commandInfo{kind: "UpdateTagDigests", level: feature.ImageSharing, at: c.Time, leader: true, term: c.Term}
}

func (c UpdateTagDigests) apply(t *tx) (any, error) {
	table := tableOf[TagDigest](t.next)
	for _, d := range c.Put {
		if d.Key == "" || !ValidDigest(d.Digest) {
			return nil, fmt.Errorf("record the digest of a tag: the key or the digest is invalid: %w", ErrInvalid)
		}
		table.put(t, &d)
	}

	for _, key := range c.Delete {
		if table.get(key) != nil {
			table.remove(t, key)
		}
	}
	return Done{Index: t.index}, nil
}
