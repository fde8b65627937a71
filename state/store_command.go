package state

// Command is a change to the cluster state, carried by a Raft entry. It contains its timestamps and its IDs or their
// seed, so applying it needs neither a clock nor randomness. The set of commands is closed: each is registered with the
// table that it changes.
type Command interface {
	info() commandInfo
	// apply modifies tx, or returns an error that discards the transaction. It must be deterministic and handle any
	// input.
	apply(tx *tx) (any, error)
}

// commandInfo is the metadata of a command that is needed before it is applied.
type commandInfo struct {
	kind  string // name in the log, equal to the type name
	level int    // minimum feature level of the cluster
	at    int64  // cluster time, nanoseconds since the Unix epoch

	// request is the request ID of a user's command, if any. A retry with the same ID returns the first result.
	request string
	object  string // the target; stored and compared on retries, so its text must not change

	// leader is set for commands that only the leader issues. They are rejected unless term is the current term.
	leader bool
	term   uint64
}

// Done is the result of a command that returns no other data.
type Done struct {
	Index uint64 // Raft index of the command; for a retry, of the original
}

// commandKind pairs the name of a command with its decoder.
type commandKind struct {
	name   string
	decode func([]byte) (Command, error)
}

// command returns the commandKind of C. The info method must not panic on the zero value of C.
func command[C Command]() commandKind {
	var c C
	return commandKind{name: c.info().kind, decode: decodeAs[C]}
}

func decodeAs[C Command](body []byte) (Command, error) {
	var c C
	if err := unmarshalStrict(body, &c); err != nil {
		return nil, err
	}
	return c, nil
}
