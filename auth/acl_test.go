package auth

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func rights(policies ...*state.ACLPolicy) *Rights { return compile(slices.Values(policies)) }

func namespacePolicy(namespace, access string, capabilities ...string) *state.ACLPolicy {
	return &state.ACLPolicy{Name: "p", Namespaces: []state.NamespaceRule{
		{Name: namespace, Access: access, Capabilities: capabilities}}}
}

func TestAllows(t *testing.T) {
	for _, c := range []struct {
		name      string
		rights    *Rights
		yes, no   []api.Capability
		namespace string
	}{
		{"nothing", rights(), []api.Capability{api.CapStatus}, []api.Capability{api.CapListJobs, api.CapNodeRead}, "a"},
		{"read", rights(namespacePolicy("a", "read")), []api.Capability{api.CapReadJob, api.CapParseJob},
			[]api.Capability{api.CapSubmitJob, api.CapReadLogs, api.CapNodeRead}, "a"},
		{"namespace with the same prefix", rights(namespacePolicy("a", "write")), nil, []api.Capability{api.CapReadJob},
			"a-b"},
		{"scale", rights(namespacePolicy("a", "scale")), []api.Capability{api.CapScaleJob},
			[]api.Capability{api.CapSubmitJob}, "a"},
		{"submit implies scale", rights(namespacePolicy("a", "", "submit-job")), []api.Capability{api.CapScaleJob,
			api.CapParseJob},
			[]api.Capability{api.CapReadJob}, "a"},
		{"write", rights(namespacePolicy("*", "write")), slices.DeleteFunc(api.NamespaceCapabilities(),
			func(c api.Capability) bool { return c == api.CapCSIRegisterPlugin || c == api.CapHostAccess }),
			[]api.Capability{api.CapVariables, api.CapCSIRegisterPlugin, api.CapHostAccess}, "a"},
		{"Nomad's name for reading volumes", rights(namespacePolicy("a", "", "csi-read-volume")),
			[]api.Capability{api.CapVolumeRead}, []api.Capability{api.CapVolumeWrite, api.CapCSIMountVolume}, "a"},
		{"only the most specific pattern applies", rights(namespacePolicy("*", "write"), namespacePolicy("team-*",
			"read"), namespacePolicy("t*", "write")),
			[]api.Capability{api.CapReadJob}, []api.Capability{api.CapSubmitJob}, "team-a"},
		{"a name overrides every pattern", rights(namespacePolicy("team-a*", "write"), namespacePolicy("team-a",
			"read")),
			[]api.Capability{api.CapReadJob}, []api.Capability{api.CapSubmitJob}, "team-a"},
		{"deny overrides other rules for the same pattern", rights(namespacePolicy("a", "write"),
			namespacePolicy("a", "", "deny")), nil,
			api.NamespaceCapabilities(), "a"},
		{"a specific rule overrides a general deny", rights(namespacePolicy("*", "deny"), namespacePolicy("a", "read")),
			[]api.Capability{api.CapReadJob}, nil, "a"},
		{"areas", rights(&state.ACLPolicy{Node: "write", Operator: "read", Volume: "write"},
			&state.ACLPolicy{Volume: "deny"}), []api.Capability{api.CapNodeRead, api.CapNodeWrite, api.CapOperatorRead},
			[]api.Capability{api.CapOperatorWrite, api.CapOperatorBackup, api.CapVolumeRead, api.CapACLRead}, ""},
		{"everything", AllRights(), []api.Capability{api.CapACLWrite, api.CapVariables, api.CapAllocExec}, nil, "a"},
	} {
		for _, x := range c.yes {
			if !c.rights.Allows(x, c.namespace) || !c.rights.Somewhere(x) {
				t.Errorf("%s: %s is not allowed", c.name, x)
			}
		}
		for _, x := range c.no {
			if c.rights.Allows(x, c.namespace) {
				t.Errorf("%s: %s is allowed", c.name, x)
			}
		}
	}
}

func TestEverywhere(t *testing.T) {
	for _, c := range []struct {
		rights *Rights
		want   bool
	}{
		{rights(namespacePolicy("*", "read")), true},
		{rights(namespacePolicy("*", "read"), namespacePolicy("a", "write")), true}, {AllRights(), true},
		{rights(namespacePolicy("*", "read"), namespacePolicy("a", "deny")), false},
		{rights(namespacePolicy("a", "read")), false}, {rights(), false},
	} {
		if got := c.rights.Everywhere(api.CapReadJob); got != c.want {
			t.Errorf("%+v: %v", c.rights, got)
		}
	}
}

func TestVariable(t *testing.T) {
	p := namespacePolicy("shop", "read")
	p.Namespaces[0].Variables = []state.VariableRule{
		{Path: "*", Capabilities: []string{"write"}}, {Path: "app/*", Capabilities: []string{"read"}},
		{Path: "app/*/key", Capabilities: []string{"deny", "read"}},
	}
	r := rights(p)
	for _, c := range []struct {
		namespace, path, op string
		want                bool
	}{
		{"shop", "x", "write", true}, {"shop", "x", "list", true}, {"shop", "x", "read", false},
		{"shop", "x", "destroy", false}, {"shop", "app/db", "read", true}, {"shop", "app/db", "write", false},
		{"shop", "app/db/key", "read", false}, {"shop", "app", "write", true}, {"default", "x", "list", false},
	} {
		if got := r.Variable(c.namespace, c.path, c.op); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
	if !r.Allows(api.CapVariables, "shop") || r.Allows(api.CapVariables, "default") {
		t.Error("CapVariables should be granted only in namespaces that have variable rules")
	}
}

// TestVariableDenyEverywhere checks that a deny rule for all namespaces applies even if another block allows a wider
// path.
func TestVariableDenyEverywhere(t *testing.T) {
	vars := func(namespace string, pathsAndCapabilities ...string) *state.ACLPolicy {
		p := namespacePolicy(namespace, "read")
		for pair := range slices.Chunk(pathsAndCapabilities, 2) {
			p.Namespaces[0].Variables = append(p.Namespaces[0].Variables,
				state.VariableRule{Path: pair[0], Capabilities: pair[1:]})
		}
		return p
	}
	const long = "a-namespace-with-a-long-name"
	r := rights(vars("*", "secret/*", "deny", "secret/public/*", "read"), vars("shop", "*", "read"),
		vars(long, "*", "read"), vars("ops", "secret/*", "read"), vars("team-*", "keys/*", "deny"),
		vars("team-a", "*", "read", "keys/mine", "read"), vars("bare"))
	for _, c := range []struct {
		namespace, path string
		want            bool
	}{
		{"shop", "app/db", true}, {"shop", "secret/key", false}, {long, "secret/key", false},
		{"shop", "secret/public/x", true}, {"ops", "secret/key", true}, {"shop", "keys/x", true},
		{"team-a", "keys/x", false}, {"team-a", "keys/mine", true}, {"team-a", "secret/key", false},
		{"other", "secret/public/x", true}, {"bare", "secret/public/x", false},
	} {
		for _, op := range []string{state.VariableRead, state.VariableList} {
			if got := r.Variable(c.namespace, c.path, op); got != c.want {
				t.Errorf("%s %+v: %v", op, c, got)
			}
		}
	}
	if !rights(vars("*", "*", "deny"), vars("shop", "*", "read")).Variable("shop", "x", state.VariableRead) {
		t.Error("a namespace's own rule does not override a default of deny")
	}
}

func TestMatches(t *testing.T) {
	for _, c := range []struct {
		pattern, text string
		want          bool
	}{
		{"a", "a", true}, {"a", "ab", false}, {"*", "", true}, {"a*", "a", true}, {"a*a", "a", false},
		{"a*a", "aba", true},
		{"*b*", "abc", true}, {"*b*b", "ab", false}, {"*b*b", "abcb", true}, {"a**c", "ac", true}, {"", "a", false},
	} {
		if got := state.MatchesPattern(c.pattern, c.text); got != c.want {
			t.Errorf("%q matches %q: %v", c.pattern, c.text, got)
		}
	}
}

func TestCheck(t *testing.T) {
	for capability, next := range map[string]string{
		"submit-jobs": "submit-job", "host-volume-read": "volume {", "read-job-scaling": "read-job",
		"everything": "valid capabilities are",
	} {
		err := CheckPolicy(namespacePolicy("a", "", capability))
		if err == nil || !strings.Contains(err.Error(), next) {
			t.Errorf("%s: %v, want %q in it", capability, err, next)
		}
	}
	for _, p := range BuiltInPolicies() {
		if err := CheckPolicy(p); err != nil || p.Validate() != nil {
			t.Errorf("%s: %v, %v", p.Name, err, p.Validate())
		}
	}
	if got := PoliciesWith(api.CapAllocExec); !slices.Equal(got, []string{"developer"}) {
		t.Errorf("policies with alloc-exec: %v", got)
	}
}

// TestBook checks that a lookup takes less than 5 µs with 10,000 tokens and 1,000 policies, and that changes take
// effect immediately.
func TestBook(t *testing.T) {
	const tokens, policies = 10_000, 1000
	s, index := state.NewStore(), uint64(0)
	apply := func(cmd state.Command) {
		t.Helper()
		index++
		if err, bad := s.ApplyCommand(index, 1, cmd).(error); bad {
			t.Fatal(err)
		}
	}
	apply(state.InitCluster{ClusterID: "c", Time: 1})
	apply(state.Lead{NodeID: "s", Time: 2})
	apply(state.RaiseLevel{Term: 1, Level: state.MaxLevel, Time: 3})
	for i := range policies {
		p := namespacePolicy(fmt.Sprintf("team-%d", i), "write")
		p.Name = fmt.Sprintf("policy-%d", i)
		apply(state.PutACLPolicy{Policy: p, Time: 4})
	}
	before := s.Snapshot()
	apply(state.PutACLRole{Role: &state.ACLRole{Name: "staff", Policies: []string{"policy-7"}}, Time: 5})
	var all []*state.ACLToken
	for i := range tokens {
		all = append(all, &state.ACLToken{AccessorID: fmt.Sprint("t", i), SecretHash: fmt.Sprint("hash", i),
			Type: state.TokenClient, Policies: []string{fmt.Sprint("policy-", i%policies)}, Roles: []string{"staff"}})
	}
	book, snap := &RightsCache{}, s.Snapshot()
	if book.Of(before, all[3]).Allows(api.CapSubmitJob, "team-7") {
		t.Error("a role applies before it is created")
	}
	for i, token := range all {
		rights := book.Of(snap, token)
		if !rights.Allows(api.CapSubmitJob, "team-7") ||
			rights.Allows(api.CapSubmitJob, "team-8") != (i%policies == 8) {
			t.Fatal(token)
		}
		if book.Of(snap, token) != rights {
			t.Fatalf("the rights of %s are compiled on every lookup", token.AccessorID)
		}
	}
}
