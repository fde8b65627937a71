package state

// By is a command with who sent it, as people read it: a token's name and the beginning of its accessor ID,
// "root@node", or "anonymous". What the cluster does by itself has no actor. From level 3 on.
type By struct {
	Actor string
	Command
}

func (c By) apply(t *tx) (any, error) {
	if c.Actor != PolicyAnonymous { // which says nothing in a row
		t.actor = truncate(c.Actor, maxNameBytes)
	}
	return c.Command.apply(t)
}

// Actor is who has the token, as people read it. A session acts as the token that it belongs to.
func (t *ACLToken) Actor() string {
	id := t.AccessorID
	if t.Owner != nil && t.Owner.AccessorID != "" {
		id = t.Owner.AccessorID
	}
	id = id[:min(8, len(id))]
	if t.Name == "" {
		return "token " + id
	}
	return t.Name + " (" + id + ")"
}

// apart returns a command and its actor, "" for none.
func apart(cmd Command) (actor string, bare Command) {
	if by, ok := cmd.(By); ok {
		return by.Actor, by.Command
	}
	return "", cmd
}

// sentBy puts them together again.
func sentBy(actor string, bare Command) Command {
	if actor == "" {
		return bare
	}
	return By{Actor: actor, Command: bare}
}

// Deed is what became of a user's command. It is the same on every server.
type Deed struct {
	Index  uint64
	Time   int64 // a date, nanoseconds since the Unix epoch
	Actor  string
	Kind   string // of the command
	Object string // "job default/web"
	Err    error  // why nothing was changed
}

// deed says what became of a command, nil for what no user sent. A retry is no new one.
func (t *tx) deed(cmd Command, err error) *Deed {
	actor, bare := apart(cmd)
	if actor == "" || t.again {
		return nil
	}
	st := bare.stamp()
	return &Deed{Index: t.index, Time: t.next.Date(t.next.meta.LatestTime), Actor: truncate(actor, maxNameBytes),
		Kind: st.kind, Object: truncate(st.object, maxTextBytes), Err: err}
}
