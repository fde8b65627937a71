package acl

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func rights(policies ...*state.ACLPolicy) *Rights { return compile(slices.Values(policies)) }

func in(namespace, access string, capabilities ...string) *state.ACLPolicy {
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
		{"read", rights(in("a", "read")), []api.Capability{api.CapReadJob, api.CapParseJob},
			[]api.Capability{api.CapSubmitJob, api.CapReadLogs, api.CapNodeRead}, "a"},
		{"another namespace that begins alike", rights(in("a", "write")), nil, []api.Capability{api.CapReadJob}, "a-b"},
		{"scale", rights(in("a", "scale")), []api.Capability{api.CapScaleJob}, []api.Capability{api.CapSubmitJob}, "a"},
		{"who submits scales", rights(in("a", "", "submit-job")), []api.Capability{api.CapScaleJob, api.CapParseJob},
			[]api.Capability{api.CapReadJob}, "a"},
		{"write", rights(in("*", "write")), api.NamespaceCapabilities(), []api.Capability{api.CapVariables}, "a"},
		{"the most specific pattern alone counts", rights(in("*", "write"), in("team-*", "read"), in("t*", "write")),
			[]api.Capability{api.CapReadJob}, []api.Capability{api.CapSubmitJob}, "team-a"},
		{"a name beats every pattern", rights(in("team-a*", "write"), in("team-a", "read")),
			[]api.Capability{api.CapReadJob}, []api.Capability{api.CapSubmitJob}, "team-a"},
		{"deny beats all that is said of the same", rights(in("a", "write"), in("a", "", "deny")), nil,
			api.NamespaceCapabilities(), "a"},
		{"what is specific beats a general deny", rights(in("*", "deny"), in("a", "read")),
			[]api.Capability{api.CapReadJob}, nil, "a"},
		{"areas", rights(&state.ACLPolicy{Node: "write", Operator: "read", Volume: "write"},
			&state.ACLPolicy{Volume: "deny"}), []api.Capability{api.CapNodeRead, api.CapNodeWrite, api.CapOperatorRead},
			[]api.Capability{api.CapOperatorWrite, api.CapOperatorBackup, api.CapVolumeRead, api.CapACLRead}, ""},
		{"everything", Everything(), []api.Capability{api.CapACLWrite, api.CapVariables, api.CapAllocExec}, nil, "a"},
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
		{rights(in("*", "read")), true}, {rights(in("*", "read"), in("a", "write")), true}, {Everything(), true},
		{rights(in("*", "read"), in("a", "deny")), false}, {rights(in("a", "read")), false}, {rights(), false},
	} {
		if got := c.rights.Everywhere(api.CapReadJob); got != c.want {
			t.Errorf("%+v: %v", c.rights, got)
		}
	}
}

func TestVariable(t *testing.T) {
	p := in("shop", "read")
	p.Namespaces[0].Variables = []state.VariableRule{
		{Path: "*", Capabilities: []string{"write"}}, {Path: "app/*", Capabilities: []string{"read"}},
		{Path: "app/*/key", Capabilities: []string{"deny", "read"}},
	}
	r := rights(p)
	for _, c := range []struct {
		namespace, path, what string
		want                  bool
	}{
		{"shop", "x", "write", true}, {"shop", "x", "list", true}, {"shop", "x", "read", false},
		{"shop", "x", "destroy", false}, {"shop", "app/db", "read", true}, {"shop", "app/db", "write", false},
		{"shop", "app/db/key", "read", false}, {"shop", "app", "write", true}, {"default", "x", "list", false},
	} {
		if got := r.Variable(c.namespace, c.path, c.what); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
	if !r.Allows(api.CapVariables, "shop") || r.Allows(api.CapVariables, "default") {
		t.Error("whose rules speak of variables may ask for some, and only there")
	}
}

// TestVariableDenyEverywhere: a deny rule for all namespaces holds where another block allows a wider path.
func TestVariableDenyEverywhere(t *testing.T) {
	vars := func(namespace string, pathsAndWords ...string) *state.ACLPolicy {
		p := in(namespace, "read")
		for pair := range slices.Chunk(pathsAndWords, 2) {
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
		for _, what := range []string{state.VariableRead, state.VariableList} {
			if got := r.Variable(c.namespace, c.path, what); got != c.want {
				t.Errorf("%s %+v: %v", what, c, got)
			}
		}
	}
	if !rights(vars("*", "*", "deny"), vars("shop", "*", "read")).Variable("shop", "x", state.VariableRead) {
		t.Error("a namespace's own rule does not win over a default of deny")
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
		if got := matches(c.pattern, c.text); got != c.want {
			t.Errorf("%q matches %q: %v", c.pattern, c.text, got)
		}
	}
}

func TestCheck(t *testing.T) {
	for word, next := range map[string]string{
		"submit-jobs": "submit-job", "csi-read-volume": "volume {", "read-job-scaling": "read-job",
		"everything": "they are",
	} {
		err := Check(in("a", "", word))
		if err == nil || !strings.Contains(err.Error(), next) {
			t.Errorf("%s: %v, want %q in it", word, err, next)
		}
	}
	for _, p := range BuiltIn() {
		if err := Check(p); err != nil || p.Validate() != nil {
			t.Errorf("%s: %v, %v", p.Name, err, p.Validate())
		}
	}
	if got := With(api.CapAllocNodeExec); !slices.Equal(got, []string{"developer"}) {
		t.Errorf("into tasks on the node look %v", got)
	}
	if got := With(api.CapAllocExec); !slices.Equal(got, []string{"developer"}) {
		t.Errorf("into tasks look %v", got)
	}
}

// TestBook: a request costs less than 5 µs with 10,000 tokens and 1,000 policies, and a change counts at once.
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
		p := in(fmt.Sprintf("team-%d", i), "write")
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
	book, snap := &Book{}, s.Snapshot()
	if book.Of(before, all[3]).Allows(api.CapSubmitJob, "team-7") {
		t.Error("a role counts before it is there")
	}
	best := time.Hour
	for range 5 {
		began := time.Now()
		for i, one := range all {
			if !book.Of(snap, one).Allows(api.CapSubmitJob, "team-7") ||
				book.Of(snap, one).Allows(api.CapSubmitJob, "team-8") != (i%policies == 8) {
				t.Fatal(one)
			}
		}
		best = min(best, time.Since(began)/(2*tokens))
	}
	if best > 5*time.Microsecond {
		t.Errorf("a request costs %s", best)
	}
}
