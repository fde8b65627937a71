package apiserver

import (
	"context"
	"errors"
	"reflect"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// revocationInterval is how often the permissions of long-running requests are checked again.
const revocationInterval = 400 * time.Millisecond

// revocableRequests tracks the long-running requests whose permissions can be revoked.
type revocableRequests struct {
	mu        sync.Mutex
	lastCheck time.Time
	active    map[*call]authorization
}

type authorization struct {
	grant
	aclIndex uint64 // ACL index at which the request was authorized
}

func (r *revocableRequests) add(c *call, aclIndex uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.active == nil {
		r.active = map[*call]authorization{}
	}
	r.active[c] = authorization{c.grant, aclIndex}
}

func (r *revocableRequests) remove(c *call) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.active, c)
}

// streamRevoked returns why a streamed response was revoked, or nil.
func (c *call) streamRevoked() error {
	if c.ctx == nil || !c.rt.Stream || c.rt.Upgrade { // a request has no context until it is admitted
		return nil
	}
	if cause, revoked := errors.AsType[*api.Error](context.Cause(c.ctx)); revoked {
		return cause
	}
	return nil
}

// stillValid reports whether the credential is certainly valid, given that no ACL has changed. now is cluster time.
func (g *grant) stillValid(snap *state.Snapshot, now int64, date time.Time) bool {
	if g.workload != nil {
		return g.workload.Check(snap, date) == nil
	}
	return g.token == nil || g.token.Owner == nil && !snap.TokenExpired(g.token, now)
}

// cancelRevoked cancels the requests whose token has become invalid or whose permissions have changed.
func (s *Server) cancelRevoked() {
	r := &s.revocable
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.b.State == nil || time.Since(r.lastCheck) < revocationInterval {
		return
	}
	r.lastCheck = time.Now()
	snap := s.b.State.Snapshot()
	now, aclIndex := s.clusterTime(snap), snap.ACLIndex() // also keeps the follower clock current for later requests
	staleACL := s.missesACLChanges()
	for c, auth := range r.active {
		if s.substitute(c, &auth.grant) != "" || staleACL && c.usesToken(&auth.grant) {
			c.revoke(api.NewError(api.CodeUnavailable, "retry the request", "this server's state is outdated"))
			delete(r.active, c)
			continue
		}
		if c.caller.Speaker != "" || aclIndex == auth.aclIndex && auth.stillValid(snap, now, s.date()) {
			continue
		}
		if current := s.grantOf(snap, c.caller); current.invalidToken ||
			!reflect.DeepEqual(current.Rights, auth.Rights) {
			c.revoke(api.NewError(api.CodeForbidden, "log in again, or retry the request",
				"your token was revoked or has expired, or your permissions have changed"))
			delete(r.active, c)
			continue
		}
		auth.aclIndex = aclIndex
		r.active[c] = auth
	}
}
