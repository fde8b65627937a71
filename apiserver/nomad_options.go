package apiserver

import (
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
)

// nomadOption is a query parameter or body field that Nomad clients send and Drover does not use. It is ignored, unless
// ignoring it would give the user something other than what was requested.
type nomadOption struct {
	route string // prefix of the route name; "" for all routes
	name  string
	// reject returns an error for a value that cannot be ignored. nil accepts every value.
	reject func(c *call, v any) *api.Error
}

// nomadParameters returns the query parameters that Nomad clients may add to a request.
func nomadParameters() []nomadOption {
	return []nomadOption{
		{"", "stale", nil},
		{"", "wait", nil},
		// Responses always include what these parameters select.
		{"job.list", "meta", nil},
		{"job.versions", "diffs", nil},
		{"alloc.list", "task_states", nil},
		{"node.list", "os", nil},
		{"node.list", "resources", nil},
		{"job.allocations", "all", nil}, // a job's allocations are deleted with the job
		// There is one region, and nothing is delayed or evaluated by priority.
		{"job.stop", "eval_priority", nil},
		{"job.stop", "global", nil},
		{"agent.force-leave", "prune", nil},
		{"agent.pprof", "gc", nil},
	}
}

// nomadFields returns the body fields that Nomad clients always send.
func nomadFields() []nomadOption {
	notSearched := rejectIfSet("not supported in a search", "omit the field")
	return []nomadOption{
		{"", "Region", rejectOtherRegion},
		{"", "Namespace", rejectOtherNamespace},
		{"", "SecretID", nil}, // the token is in a header
		{"job.register", "EvalPriority", nil},
		{"job.register", "PolicyOverride", nil}, // there are no Sentinel policies
		{"job.plan", "PolicyOverride", nil},
		{"job.scale", "PolicyOverride", nil},
		{"job.scale", "Meta", nil},
		{"job.scale", "Error", rejectIfSet("failed scaling attempts are not recorded",
			"send only changes to the count")},
		{"job.revert", "ConsulToken", nil},
		{"job.revert", "VaultToken", nil},
		{"alloc.restart", "AllTasks", nil},
		{"node-pool.put", "NodeIdentityTTL", rejectIfSet("node identities are not supported", "omit the field")},
		{"operator.scheduler.set", "NodeLimitForFeasibilityChecks", nil}, // every node is considered
		{"operator.scheduler.set", "PauseEvalBroker", rejectIfSet("the scheduler cannot be paused",
			"set RejectJobRegistration")},
		// Search options are read from the query, but the body repeats their names.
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

// rejectIfSet returns a function that rejects every non-zero value.
func rejectIfSet(reason, next string) func(*call, any) *api.Error {
	return func(_ *call, v any) *api.Error {
		if isUnset(v) {
			return nil
		}
		return api.NewError(api.CodeInvalid, next, "%s", reason)
	}
}

// isUnset reports whether a JSON value or query parameter contains only zero values.
func isUnset(v any) bool {
	switch v := v.(type) {
	case nil:
		return true
	case string:
		return v == "" || v == "false" || v == "0"
	case map[string]any:
		for _, inner := range v {
			if !isUnset(inner) {
				return false
			}
		}
		return true
	case []any:
		return len(v) == 0
	}
	return reflect.ValueOf(v).IsZero()
}

func rejectOtherRegion(c *call, v any) *api.Error {
	if own := c.s.self().Region; !isUnset(v) && v != own && v != "global" {
		return otherRegion(own, v)
	}
	return nil
}

func rejectOtherNamespace(c *call, v any) *api.Error {
	if !isUnset(v) && c.query.Has("namespace") && v != c.opts.namespace {
		return api.NewError(api.CodeInvalid, "", "namespace %q in the query does not match %q in the request body",
			c.opts.namespace, v)
	}
	return nil
}

// ignores reports whether a parameter or field is in table and can be ignored.
func (c *call) ignores(table []nomadOption, name string, v any) (bool, error) {
	i := slices.IndexFunc(table, func(f nomadOption) bool {
		return f.name == name && strings.HasPrefix(c.rt.Name, f.route)
	})
	if i < 0 {
		return false, nil
	}
	if reject := table[i].reject; reject != nil {
		if e := reject(c, v); e != nil {
			e.Message = name + ": " + e.Message
			return false, e
		}
	}
	return true, nil
}

// decodeUser decodes a user's request body, which may contain Nomad-only fields.
func decodeUser[Req any](c *call) (*Req, error) {
	req := new(Req)
	err := decodeStrict(c.body, req)
	var fields map[string]json.RawMessage
	if err == nil || !errors.Is(err, api.ErrInvalid) || json.Unmarshal(c.body, &fields) != nil {
		return req, err
	}
	removed, known := 0, nomadFields()
	for name, raw := range fields {
		var v any
		if json.Unmarshal(raw, &v) != nil {
			return nil, err
		}
		ignored, refused := c.ignores(known, name, v)
		if refused != nil {
			return nil, refused
		}
		if ignored {
			delete(fields, name)
			removed++
		}
	}
	if removed == 0 {
		return nil, err
	}
	body, err := json.Marshal(fields)
	if err != nil {
		return nil, err
	}
	req = new(Req)
	return req, decodeStrict(body, req)
}
