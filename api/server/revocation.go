package server

import (
	"reflect"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
)

// endWithin is how often the rights of those whose requests last are looked at again.
const endWithin = 400 * time.Millisecond

// guests are the requests that last, and that somebody was allowed for whom that may end.
type guests struct {
	mu     sync.Mutex
	looked time.Time
	inside map[*call]guest
}

type guest struct {
	grant
	at uint64 // index of the policies by which it was allowed
}

func (g *guests) enter(c *call, at uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.inside == nil {
		g.inside = map[*call]guest{}
	}
	g.inside[c] = guest{c.grant, at}
}

func (g *guests) leave(c *call) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.inside, c)
}

// endRevoked ends the requests of those who may not do the same any more.
func (s *Server) endRevoked() {
	g := &s.guests
	g.mu.Lock()
	defer g.mu.Unlock()
	if s.b.State == nil || time.Since(g.looked) < endWithin {
		return
	}
	g.looked = time.Now()
	snap := s.b.State.Snapshot()
	now, at := s.clusterTime(snap), snap.ACLIndex() // the time also for requests to come
	for c, was := range g.inside {
		if at == was.at && (was.token == nil || was.token.Owner == nil && !was.token.Expired(now)) {
			continue
		}
		if may := s.grantOf(snap, c.caller); may.bad || !reflect.DeepEqual(may.Rights, was.Rights) {
			c.revoke(api.NewError(api.CodeForbidden, "log in again, or ask again",
				"your token was revoked or has expired, or what you may do has changed"))
			delete(g.inside, c)
			continue
		}
		was.at = at
		g.inside[c] = was
	}
}
