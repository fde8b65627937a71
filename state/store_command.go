package state

// Command is one change of the cluster's state, the content of a Raft entry or a part of it. It carries its own times
// and IDs, or the seed that they derive from, so that apply needs neither clock nor randomness. The set is closed: each
// is listed with the table that it changes.
type Command interface {
	stamp() stamp
	// apply changes tx or returns an error that says why nothing was changed. It is total and deterministic.
	apply(tx *tx) (any, error)
}

// stamp is what must be known of a command before it is applied.
type stamp struct {
	kind  string // its name in the log, which is that of its type
	level int    // that the cluster must have reached
	at    int64  // cluster time, nanoseconds since the Unix epoch

	// A user's command is remembered by its request ID, if it has one: a retry returns the first result.
	request string
	object  string // what it is about, for people

	// A leader's own command is refused from any other term than its.
	leader bool
	term   uint64
}

// Done is the result of a user's command that has nothing else to say.
type Done struct {
	Index uint64 // the Raft index at which it was done; an earlier one for a retry
}

// commandKind reads the commands of a kind from the log.
type commandKind struct {
	name   string
	decode func([]byte) (Command, error)
}

// command registers a command: by its zero value, whose stamp must not panic.
func command[C Command]() commandKind {
	var c C
	return commandKind{name: c.stamp().kind, decode: decodeAs[C]}
}

func decodeAs[C Command](body []byte) (Command, error) {
	var c C
	if err := strict(body, &c); err != nil {
		return nil, err
	}
	return c, nil
}
