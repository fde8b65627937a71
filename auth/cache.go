package auth

import (
	"iter"
	"sync"

	"github.com/drover-io/drover/state"
)

// RightsCache holds the compiled rights of tokens. It is invalidated when a policy, role or token changes.
type RightsCache struct {
	mu     sync.Mutex
	index  uint64 // ACL index that the cached rights were compiled at
	rights map[string]*Rights
}

// maxCached limits the cache, because tasks come and go without a change to the ACLs.
const maxCached = 200_000

// Of returns the rights of a token.
func (c *RightsCache) Of(snap *state.Snapshot, t *state.ACLToken) *Rights {
	if t.Type == state.TokenManagement {
		return AllRights()
	}
	return c.get(snap, t.SecretHash, policiesOf(snap, t))
}

// Anonymous returns the rights of requests without a token, which the anonymous policy defines.
func (c *RightsCache) Anonymous(snap *state.Snapshot) *Rights {
	return c.get(snap, "", func(yield func(*state.ACLPolicy) bool) {
		if p := snap.ACLPolicy(state.PolicyAnonymous); p != nil {
			yield(p)
		}
	})
}

func (c *RightsCache) get(snap *state.Snapshot, key string, policies iter.Seq[*state.ACLPolicy]) *Rights {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at := snap.ACLIndex(); at != c.index || c.rights == nil || len(c.rights) > maxCached {
		c.index, c.rights = at, map[string]*Rights{}
	}
	r := c.rights[key]
	if r == nil {
		r = compile(policies)
		c.rights[key] = r
	}
	return r
}

// policiesOf yields the policies of a token and of its roles, skipping those that do not exist.
func policiesOf(snap *state.Snapshot, t *state.ACLToken) iter.Seq[*state.ACLPolicy] {
	return func(yield func(*state.ACLPolicy) bool) {
		lists := []*state.ACLRole{{Policies: t.Policies, BuiltInCI: t.BuiltInCI}}
		for _, name := range t.Roles {
			if r := snap.ACLRole(name); r != nil {
				lists = append(lists, r)
			}
		}
		for _, list := range lists {
			for _, name := range list.Policies {
				if p := heldPolicy(snap, name, list.BuiltInCI); p != nil && !yield(p) {
					return
				}
			}
		}
	}
}

// heldPolicy returns the policy that a token or role was given under a name, or nil.
func heldPolicy(snap *state.Snapshot, name string, builtInCI bool) *state.ACLPolicy {
	switch {
	case name != state.PolicyCI:
		return Policy(snap, name)
	case builtInCI:
		return builtIn(name)
	}
	return snap.ACLPolicy(name)
}
