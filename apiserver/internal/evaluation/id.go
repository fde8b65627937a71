package evaluation

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strings"
)

// Trigger is the kind of change that an evaluation stands for. Its value is part of the ID.
type Trigger byte

// Kinds of changes.
const (
	Register Trigger = iota
	Deregister
	Scale
	AllocStop
	Deployment
	Queued // not a change: the allocations of the latest one that wait for capacity
)

// String returns Nomad's name for the trigger.
func (t Trigger) String() string {
	return [...]string{"job-register", "job-deregister", "job-scaling", "alloc-stop", "deployment-watcher",
		"queued-allocs"}[t]
}

// rawID is an ID in binary: 6 bytes of a hash of the whole change, a checksum of 3 bytes over all the others, the
// trigger, and 6 bytes of the Raft index. The hash comes first because clients display only a prefix.
type rawID [16]byte

// ID returns the ID of the evaluation of a change to a job. It has the form of a UUID.
func ID(namespace, jobID string, trigger Trigger, index uint64) string {
	id := newID(namespace, jobID, trigger, index)
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}

func newID(namespace, jobID string, trigger Trigger, index uint64) (id rawID) {
	binary.BigEndian.PutUint64(id[8:], index)
	id[9] = byte(trigger)
	hash := sha256.Sum256(append([]byte(namespace+"\x00"+jobID+"\x00"), id[9:]...))
	copy(id[:6], hash[:])
	copy(id[6:9], id.checksum())
	return id
}

func (id rawID) checksum() []byte {
	clear(id[6:9])
	sum := sha256.Sum256(id[:])
	return sum[:3]
}

func (id rawID) trigger() Trigger { return Trigger(id[9]) }

func (id rawID) index() uint64 { return binary.BigEndian.Uint64(id[8:]) & (1<<48 - 1) }

// parseID decodes an ID. It reports false for text that ID has not returned.
func parseID(text string) (id rawID, ok bool) {
	data, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	if err != nil || len(data) != len(id) {
		return id, false
	}
	id = rawID(data)
	return id, bytes.Equal(id[6:9], id.checksum()) && id.trigger() <= Queued
}
