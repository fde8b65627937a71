package state

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"math"
)

// AllocID returns the ID of the allocation at position n in the plan with the given seed. Entries that only stop an
// allocation count as positions too. The ID is a version 8 UUID (RFC 9562 §5.8) and is known before the plan is
// applied. Its first eight digits are a counter; the rest is the same for all allocations of the plan.
func AllocID(seed [16]byte, n int) string { return firstID(seed).plus(n).String() }

func firstID(seed [16]byte) idKey {
	id := sha256.Sum256(seed[:])
	id[6] = id[6]&0x0f | 0x80
	id[8] = id[8]&0x3f | 0x80
	return idKey{binary.BigEndian.Uint64(id[:]), binary.BigEndian.Uint64(id[8:])}
}

// idRun is a run of IDs whose prefixes and serials are both consecutive, typically the allocations of one plan.
type idRun struct {
	first  idKey
	count  int
	serial uint64
}

// idRuns maps allocation IDs to serials. The prefix of an ID, its first eight digits, is unique in the table.
type idRuns struct {
	byPrefix orderedMap[uint32, idRun] // keyed by the prefix of the run's first ID
}

func newIDRuns() idRuns { return idRuns{newOrderedMap[uint32, idRun]()} }

func (x idRuns) clone() idRuns { return idRuns{x.byPrefix.Copy()} }

// prefix returns the first eight digits of the ID.
func (id idKey) prefix() uint32 { return uint32(id.hi >> 32) }

// plus returns the ID that is n positions later in a run.
func (id idKey) plus(n int) idKey { return idKey{id.hi + uint64(n)<<32, id.lo} }

// floor returns the last run that starts at or before prefix, or an empty run if there is none.
func (x idRuns) floor(prefix uint32) (run idRun) {
	x.byPrefix.Descend(prefix, func(_ uint32, r idRun) bool {
		run = r
		return false
	})
	return run
}

// find returns the run that contains id and the offset of id in it. ok is false if no run contains it.
func (x idRuns) find(id idKey) (run idRun, at int, ok bool) {
	run = x.floor(id.prefix())
	at = int(id.prefix() - run.first.prefix())
	return run, at, at < run.count && run.first.plus(at) == id
}

// serial returns the serial of id, or 0 if the ID is unknown.
func (x idRuns) serial(id idKey) uint64 {
	if run, at, ok := x.find(id); ok {
		return run.serial + uint64(at)
	}
	return 0
}

// isFree reports whether the prefixes of count consecutive IDs, starting at first, are all unused.
func (x idRuns) isFree(first idKey, count int) bool {
	if count > math.MaxUint32-int(first.prefix()) {
		return false
	}
	run := x.floor(first.prefix() + uint32(count) - 1)
	return int(run.first.prefix())+run.count <= int(first.prefix())
}

// add inserts an ID, which must be free.
func (x idRuns) add(id idKey, serial uint64) {
	run := x.floor(id.prefix())
	if run.count == 0 || !run.precedes(id, serial) {
		run = idRun{first: id, serial: serial}
	}
	run.count++
	x.byPrefix.Set(run.first.prefix(), run)
}

// precedes reports whether id and serial continue the run.
func (r idRun) precedes(id idKey, serial uint64) bool {
	return r.first.plus(r.count) == id && r.first.prefix() < id.prefix() && r.serial+uint64(r.count) == serial
}

// remove deletes an ID and returns its serial, or 0 if the ID is unknown.
func (x idRuns) remove(id idKey) (serial uint64) {
	run, at, ok := x.find(id)
	if !ok {
		return 0
	}
	serial = run.serial + uint64(at)
	before := run
	after := idRun{first: run.first.plus(at + 1), count: run.count - at - 1, serial: serial + 1}
	before.count = at
	if at == 0 {
		x.byPrefix.Delete(run.first.prefix())
	} else {
		x.byPrefix.Set(before.first.prefix(), before)
	}
	if after.count > 0 {
		x.byPrefix.Set(after.first.prefix(), after)
	}
	return serial
}

// String returns the ID in UUID format.
func (id idKey) String() string {
	text := id.text()
	return string(text[:])
}

// text returns the ID in UUID format without allocating.
func (id idKey) text() (out [len(lowestID)]byte) {
	var b [idBytes]byte
	id.append(b[:0])
	hex.Encode(out[0:8], b[0:4])
	hex.Encode(out[9:13], b[4:6])
	hex.Encode(out[14:18], b[6:8])
	hex.Encode(out[19:23], b[8:10])
	hex.Encode(out[24:36], b[10:16])
	out[8] = '-'
	out[13] = '-'
	out[18] = '-'
	out[23] = '-'
	return out
}

// append appends the 16 bytes of the ID to b.
func (id idKey) append(b []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, id.hi), id.lo)
}

// idKey is a UUID as two integers, which sort in the same order as its text.
type idKey struct{ hi, lo uint64 }

// parseID parses a UUID in the format of AllocID: 36 characters in lower case.
func parseID(s string) (id idKey, ok bool) {
	if len(s) != len(lowestID) {
		return id, false
	}
	digits := 0
	for i := range len(s) {
		c := s[i]
		if i == 8 || i == 13 || i == 18 || i == 23 {
			if c != '-' {
				return id, false
			}
			continue
		}
		var d uint64
		switch {
		case c >= '0' && c <= '9':
			d = uint64(c - '0')
		case c >= 'a' && c <= 'f':
			d = uint64(c-'a') + 10
		default:
			return id, false
		}
		if digits < 16 {
			id.hi = id.hi<<4 | d
		} else {
			id.lo = id.lo<<4 | d
		}
		digits++
	}
	return id, true
}
