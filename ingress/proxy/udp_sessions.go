package proxy

import "github.com/drover-io/drover/internal/limit"

const (
	// maxSessions limits the UDP sessions of a port.
	maxSessions = 4096
	// A client can have more than sessionShare of them, but only as long as no other client needs them.
	sessionShare = 16
)

// sessionTable holds the UDP sessions of a port.
type sessionTable struct {
	byFlow    map[flow]*session
	byClient  map[string]map[flow]bool
	overShare map[string]bool // the clients with more than sessionShare
}

func newSessionTable() sessionTable {
	return sessionTable{map[flow]*session{}, map[string]map[flow]bool{}, map[string]bool{}}
}

func (f flow) clientKey() string { return limit.Client(f.client.String()) }

func (t sessionTable) add(f flow, s *session) {
	client := f.clientKey()
	if t.byClient[client] == nil {
		t.byClient[client] = map[flow]bool{}
	}
	t.byFlow[f], t.byClient[client][f] = s, true
	if len(t.byClient[client]) > sessionShare {
		t.overShare[client] = true
	}
}

// end closes and removes the session of a flow.
func (t sessionTable) end(f flow) {
	client := f.clientKey()
	_ = t.byFlow[f].conn.Close()
	delete(t.byFlow, f)
	delete(t.byClient[client], f)

	switch len(t.byClient[client]) {
	case 0:
		delete(t.byClient, client)
	case sessionShare:
		delete(t.overShare, client)
	}
}

// makeRoom reports whether a flow can have a session. If the port has none left, it ends one of the client that has the
// most. u.mu must be held.
func (u *udpServer) makeRoom(f flow) bool {
	t := u.sessions
	if len(t.byFlow) < maxSessions {
		return true
	}

	own := f.clientKey()
	largest := own
	for client := range t.overShare {
		if len(t.byClient[client]) > len(t.byClient[largest]) {
			largest = client
		}
	}
	u.proxy.refusals.Add("UDP sessions", "", "all %d UDP sessions of port %d are in use, %d of them by client %s",
		maxSessions, u.port, len(t.byClient[largest]), largest)

	if len(t.byClient[largest]) > len(t.byClient[own])+1 {
		for victim := range t.byClient[largest] {
			t.end(victim)
			return true
		}
	}
	return false
}
