package state

import (
	"fmt"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// maxRequests bounds the table of request results; the oldest goes first.
const maxRequests = 4096

// requestRow remembers what became of a user's command, so that a retry after an unknown outcome does not do it twice.
// Only successes are remembered: a refused command changed nothing and may be tried again.
type requestRow struct {
	ID       string
	Kind     string
	Object   string
	Index    uint64
	Register *RegisterJobResult `json:",omitempty"`
}

func requestTable() kind[requestRow] {
	return kind[requestRow]{
		name: "requests", hash: (*requestRow).hash, key: func(r *requestRow) string { return r.ID },
		indexes: func(r *requestRow) (*uint64, *uint64) { return &r.Index, &r.Index },
	}
}

func lessByAge(a, b *requestRow) bool {
	if a.Index != b.Index {
		return a.Index < b.Index
	}
	return a.ID < b.ID
}

// recall returns the remembered result of a request.
func (t *tx) recall(st *stamp) (result any, known bool, err error) {
	if st.request == "" {
		return nil, false, nil
	}
	if len(st.request) > maxNameBytes {
		return nil, false, fmt.Errorf("request ID of %d bytes, at most %d: %w", len(st.request), maxNameBytes, ErrLimit)
	}
	row := t.next.requests.get(st.request)
	switch {
	case row == nil:
		return nil, false, nil
	case row.Kind != st.kind || row.Object != st.object:
		return nil, true, fmt.Errorf("request %s was %s of %s, it is now %s of %s; use a new request ID: %w",
			st.request, row.Kind, row.Object, st.kind, st.object, ErrConflict)
	case row.Register != nil:
		return *row.Register, true, nil
	}
	return Done{Index: row.Index}, true, nil
}

// Registered is what a registration with that request ID answered, while it is remembered; ok is false when there was
// none.
func (s *Snapshot) Registered(requestID string) (result RegisterJobResult, ok bool) {
	row := s.requests.get(requestID)
	if row == nil || row.Register == nil {
		return RegisterJobResult{}, false
	}
	return *row.Register, true
}

func (t *tx) remember(st *stamp, result any) {
	if st.request == "" {
		return
	}
	// The ID is cloned: it must not keep the text that the command was read from.
	row := &requestRow{ID: strings.Clone(st.request), Kind: st.kind, Object: st.object, Index: t.index}
	if r, ok := result.(RegisterJobResult); ok {
		r.Namespace = strings.Clone(r.Namespace)
		r.JobID = strings.Clone(r.JobID)
		row.Register = &r
	}
	t.next.requests.put(t, row)
	t.next.requestsByAge.Set(row)
	for t.next.requestsByAge.Len() > maxRequests {
		oldest, _ := t.next.requestsByAge.PopMin()
		t.next.requests.remove(t, oldest.ID)
	}
}

// hash hashes every field of the row, as that of an allocation does.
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

// Answered returns the Raft index of the command that was applied for a request, if it is still remembered.
func (s *Snapshot) Answered(requestID string) (index uint64, ok bool) {
	if row := s.requests.get(requestID); row != nil {
		return row.Index, true
	}
	return 0, false
}
