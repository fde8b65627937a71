package state

import (
	"fmt"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// maxRequests limits the number of stored request results. The oldest is deleted first.
const maxRequests = 4096

// requestRow stores the result of a user's command, so that a retry after an unknown outcome is not applied twice. Only
// successes are stored, because a failed command changed nothing and is safe to retry.
type requestRow struct {
	ID       string
	Kind     string
	Object   string
	Index    uint64
	Register *RegisterJobResult `json:",omitempty"`
}

func requestTable() tableSpec[requestRow] {
	return tableSpec[requestRow]{
		name: "requests", hash: (*requestRow).hash, key: func(r *requestRow) string { return r.ID },
		backup:  backupPlain,
		indexes: func(r *requestRow) (*uint64, *uint64) { return &r.Index, &r.Index },
	}
}

func lessByAge(a, b *requestRow) bool {
	if a.Index != b.Index {
		return a.Index < b.Index
	}
	return a.ID < b.ID
}

// lookupResult returns the stored result of a request, if any.
func (t *tx) lookupResult(info *commandInfo) (result any, known bool, err error) {
	if info.request == "" {
		return nil, false, nil
	}
	if len(info.request) > maxNameBytes {
		return nil, false, fmt.Errorf("request ID of %d bytes exceeds the maximum of %d: %w", len(info.request),
			maxNameBytes, ErrLimit)
	}
	row := requestRows(t.next).get(info.request)
	switch {
	case row == nil:
		return nil, false, nil
	case row.Kind != info.kind || row.Object != info.object:
		return nil, true,
			fmt.Errorf("request ID %s was used for %s of %s and cannot be reused for %s of %s; use a new request "+
				"ID: %w",
				info.request, row.Kind, row.Object, info.kind, info.object, ErrConflict)
	case row.Register != nil:
		return *row.Register, true, nil
	}
	return Done{Index: row.Index}, true, nil
}

// Registered returns the stored result of the job registration with the given request ID. ok is false if there is none.
func (s *Snapshot) Registered(requestID string) (result RegisterJobResult, ok bool) {
	row := requestRows(s).get(requestID)
	if row == nil || row.Register == nil {
		return RegisterJobResult{}, false
	}
	return *row.Register, true
}

func (t *tx) storeResult(info *commandInfo, result any) {
	if info.request == "" {
		return
	}
	// Clone the ID so that it does not retain the buffer that the command was decoded from.
	row := &requestRow{ID: strings.Clone(info.request), Kind: info.kind, Object: info.object, Index: t.index}
	if r, ok := result.(RegisterJobResult); ok {
		r.Namespace = strings.Clone(r.Namespace)
		r.JobID = strings.Clone(r.JobID)
		row.Register = &r
	}
	requestRows(t.next).put(t, row)
	t.next.requestsByAge.Set(row)
	for t.next.requestsByAge.Len() > maxRequests {
		oldest, _ := t.next.requestsByAge.PopMin()
		requestRows(t.next).remove(t, oldest.ID)
	}
}

// hash hashes all fields of the row, in the same way as Alloc.hash.
func (r *requestRow) hash() uint64 {
	var stack [512]byte
	b := hashText(stack[:0], r.ID, r.Kind, r.Object)
	b = hashFlag(hashNumber(b, int64(r.Index)), r.Register != nil)
	if g := r.Register; g != nil {
		b = hashText(b, g.Namespace, g.JobID)
		b = hashFlag(hashNumber(b, int64(g.Version), int64(g.JobModifyIndex)), g.Changed)
	}
	return xxhash.Sum64(b)
}

// Answered returns the Raft index of the command that was applied for a request, if its result is still stored.
func (s *Snapshot) Answered(requestID string) (index uint64, ok bool) {
	if row := requestRows(s).get(requestID); row != nil {
		return row.Index, true
	}
	return 0, false
}
