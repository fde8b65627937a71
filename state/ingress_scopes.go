package state

import (
	"cmp"
	"fmt"
	"maps"
	"sync"

	"github.com/drover-io/drover/state/entrypoint"
)

// maxScopes limits the recorded scopes. Entry points that are configured always get one.
const maxScopes = 200

// entryScopes maps the names of entry points to their scopes, see entrypoint.ScopeTag. A stored one is replaced, never
// modified. From level 5 on.
type entryScopes map[string]string

// eachScope visits the scope tags of a job that is not stopped.
func (j *Job) eachScope(visit func(entryPoint, scope string)) {
	j.eachService(func(_ *TaskGroup, def *Service) {
		for _, tag := range def.Tags {
			if name, scope, ok := entrypoint.ParseScopeTag(tag); ok && !j.Stop {
				visit(truncate(name, maxNameBytes), truncate(scope, maxNameBytes))
			}
		}
	})
}

func (s *Snapshot) entryScopes() entryScopes { return *cmp.Or(s.meta.Scopes, &entryScopes{}) }

// usedScopes returns the recorded scopes that jobs other than except still have. incoming is as for checkIngress.
func (s *Snapshot) usedScopes(except JobKey, incoming map[JobKey]*Job) entryScopes {
	recorded, used := s.entryScopes(), entryScopes{}
	for j := range s.Jobs() {
		k := JobKey{j.Namespace, j.ID}
		cmp.Or(incoming[k], j).eachScope(func(name, scope string) {
			if k != except && recorded[name] == scope {
				used[name] = scope
			}
		})
	}
	return used
}

// scopesWith returns the scopes after the registration of a job, or nil if they do not change. reason describes a
// conflict.
func (s *Snapshot) scopesWith(j *Job, incoming map[JobKey]*Job) (next entryScopes, reason string) {
	if s.meta.Level < 5 {
		return nil, ""
	}

	wanted, changes := entryScopes{}, false
	j.eachScope(func(name, scope string) {
		if other := cmp.Or(wanted[name], scope); other != scope {
			reason = fmt.Sprintf("ingress: entry point %q has the scopes %q and %q; keep one", name, other, scope)
		}
		wanted[name], changes = scope, changes || s.entryScopes()[name] != scope
	})
	if !changes || reason != "" {
		return nil, reason
	}

	used := sync.OnceValue(func() entryScopes { return s.usedScopes(JobKey{j.Namespace, j.ID}, incoming) })
	isFree := func(name, _ string) bool { return s.meta.Ingress.Find(name) == nil && used()[name] == "" }
	next = maps.Clone(s.entryScopes())
	if len(next)+len(wanted) > maxScopes {
		maps.DeleteFunc(next, isFree)
	}

	for _, name := range sortedKeys(wanted) {
		switch known := next[name]; {
		case known == "" && len(next) >= maxScopes && s.meta.Ingress.Find(name) == nil:
			return nil, fmt.Sprintf("ingress: %d entry points already have a scope; ask an operator to set entry "+
				"point %q first", maxScopes, name)
		case known != "" && known != wanted[name] && !isFree(name, known):
			return nil, fmt.Sprintf("ingress: entry point %q has the scope (the namespace of its Gateway) %q, not %q; "+
				"use another name, or the same scope if the routes have the same clients. To change the scope, stop "+
				"the jobs that have it, and then set the entry point again", name, known, wanted[name])
		}
		next[name] = wanted[name]
	}
	return next, ""
}

// recordScopes records the scopes of a job that was just registered.
func (t *tx) recordScopes(j *Job) {
	if next, _ := t.next.scopesWith(j, t.incoming); next != nil {
		t.next.meta.Scopes = &next
	}
}

// releaseScope forgets the scope of an entry point, unless a job has it.
func (t *tx) releaseScope(name string) {
	next := maps.Clone(t.next.entryScopes())
	if next[name] != "" && t.next.usedScopes(JobKey{}, nil)[name] == "" {
		delete(next, name)
		t.next.meta.Scopes = &next
	}
}

// closeOutOfScope makes the routes of a set of tags reject all requests if it has another scope than the recorded one.
// An automatic rollback can restore such tags.
func (s *Snapshot) closeOutOfScope(routes []serviceRoute, tags []string) {
	for _, tag := range tags {
		name, scope, ok := entrypoint.ParseScopeTag(tag)
		if !ok || cmp.Or(s.entryScopes()[name], scope) == scope {
			continue
		}

		reason := fmt.Sprintf("entry point %q now has the scope %q; use another name", name, s.entryScopes()[name])
		for i := range routes {
			routes[i].Middlewares = []Middleware{{Missing: reason}}
		}
		return
	}
}
