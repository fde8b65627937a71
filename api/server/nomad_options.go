package server

import (
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
)

// foreign is a query parameter or a field of a body that Nomad's clients send and Drover has no use for. It is ignored,
// unless the user would then get something else than asked for.
type foreign struct {
	route string // beginning of the name, "" for all
	name  string
	// refuse says why a value is not taken; nil takes any.
	refuse func(c *call, v any) *api.Error
}

// foreignParameters are options that Nomad's clients put on any request.
func foreignParameters() []foreign {
	return []foreign{
		{"", "stale", nil},
		{"", "wait", nil},
		// What these select is always in the answers.
		{"job.list", "meta", nil},
		{"job.versions", "diffs", nil},
		{"alloc.list", "task_states", nil},
		{"node.list", "os", nil},
		{"node.list", "resources", nil},
		{"job.allocations", "all", nil}, // a job's allocations go with it
		// There is one region, and nothing is delayed or evaluated by priority.
		{"job.stop", "eval_priority", nil},
		{"job.stop", "global", nil},
		{"agent.force-leave", "prune", nil},
		{"agent.pprof", "gc", nil},
	}
}

// foreignFields are fields that Nomad's clients always write.
func foreignFields() []foreign {
	notSearched := unless("a search does not take it", "leave it out")
	return []foreign{
		{"", "Region", otherRegion},
		{"", "Namespace", otherNamespace},
		{"", "SecretID", nil}, // the token is in a header
		{"job.register", "EvalPriority", nil},
		{"job.register", "PolicyOverride", nil}, // there are no policies
		{"job.plan", "PolicyOverride", nil},
		{"job.scale", "PolicyOverride", nil},
		{"job.scale", "Message", nil},
		{"job.scale", "Meta", nil},
		{"job.scale", "Error", unless("failed attempts to scale are not recorded", "only send changes of the count")},
		{"job.revert", "ConsulToken", nil},
		{"job.revert", "VaultToken", nil},
		{"alloc.restart", "AllTasks", nil},
		{"node-pool.put", "NodeIdentityTTL", unless("nodes have no identities yet", "leave it out")},
		{"operator.scheduler.set", "NodeLimitForFeasibilityChecks", nil}, // every node is considered
		{"operator.scheduler.set", "PauseEvalBroker", unless("the scheduler cannot be paused",
			"set RejectJobRegistration")},
		// The options of a search are in the query; the body repeats their names.
		{"search", "AllowStale", nil},
		{"search", "AuthToken", nil},
		{"search", "Filter", notSearched},
		{"search", "Headers", nil},
		{"search", "NextToken", notSearched},
		{"search", "Params", notSearched},
		{"search", "PerPage", notSearched},
		{"search.fuzzy", "Prefix", notSearched},
		{"search", "Reverse", notSearched},
		{"search", "WaitIndex", notSearched},
		{"search", "WaitTime", nil},
	}
}

// unless refuses all values but those that say "no".
func unless(why, next string) func(*call, any) *api.Error {
	return func(_ *call, v any) *api.Error {
		if saysNo(v) {
			return nil
		}
		return api.NewError(api.CodeInvalid, next, "%s", why)
	}
}

// saysNo reports whether a JSON value, or a parameter, has nothing in it but zeros.
func saysNo(v any) bool {
	switch v := v.(type) {
	case nil:
		return true
	case string:
		return v == "" || v == "false" || v == "0"
	case map[string]any:
		for _, inner := range v {
			if !saysNo(inner) {
				return false
			}
		}
		return true
	case []any:
		return len(v) == 0
	}
	return reflect.ValueOf(v).IsZero()
}

func otherRegion(c *call, v any) *api.Error {
	if own := c.s.self().Region; !saysNo(v) && v != own && v != "global" {
		return api.NewError(api.CodeInvalid, "use an agent of that region", "this is region %q, not %q", own, v)
	}
	return nil
}

func otherNamespace(c *call, v any) *api.Error {
	if !saysNo(v) && c.query.Has("namespace") && v != c.opts.namespace {
		return api.NewError(api.CodeInvalid, "", "the query names namespace %q, the body %q", c.opts.namespace, v)
	}
	return nil
}

// ignores reports whether a parameter or a field may be left out.
func (c *call) ignores(table []foreign, name string, v any) (bool, error) {
	i := slices.IndexFunc(table, func(f foreign) bool {
		return f.name == name && strings.HasPrefix(c.rt.Name, f.route)
	})
	if i < 0 {
		return false, nil
	}
	if refuse := table[i].refuse; refuse != nil {
		if e := refuse(c, v); e != nil {
			e.Message = name + ": " + e.Message
			return false, e
		}
	}
	return true, nil
}

// decodeUser decodes a user's body, which may have fields that only Nomad has.
func decodeUser[Req any](c *call) (*Req, error) {
	req := new(Req)
	err := decodeStrict(c.body, req)
	var fields map[string]json.RawMessage
	if err == nil || !errors.Is(err, api.ErrInvalid) || json.Unmarshal(c.body, &fields) != nil {
		return req, err
	}
	foreigners := 0
	for name, raw := range fields {
		var v any
		if json.Unmarshal(raw, &v) != nil {
			return nil, err
		}
		ignored, refused := c.ignores(foreignFields(), name, v)
		if refused != nil {
			return nil, refused
		}
		if ignored {
			delete(fields, name)
			foreigners++
		}
	}
	if foreigners == 0 {
		return nil, err
	}
	body, err := json.Marshal(fields)
	if err != nil {
		return nil, err
	}
	req = new(Req)
	return req, decodeStrict(body, req)
}
