package state

// NextExpiry is the cluster time at which the next token or invitation expires that the log still counts; 0 for none.
func (s *Snapshot) NextExpiry() (next int64) {
	see := func(at int64) {
		if at > s.meta.LatestTime && (next == 0 || at < next) {
			next = at
		}
	}
	for t := range s.ACLTokens() {
		see(t.Time + int64(t.TTL))
	}
	for i := range s.Invitations() {
		if i.TTL <= MaxInvitation { // those of founders last
			see(i.Until())
		}
	}
	return next
}

// NoteTime moves cluster time on, and does nothing else.
type NoteTime struct {
	Term uint64
	Time int64
}

func (c NoteTime) stamp() stamp {
	return stamp{kind: "NoteTime", level: 3, at: c.Time, leader: true, term: c.Term}
}

func (c NoteTime) apply(t *tx) (any, error) { return Done{Index: t.index}, nil }
