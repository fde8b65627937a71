package jobspecs

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/state"
)

var granted = []string{"read-job", "submit-job", "alloc-exec", "alloc-node-exec"}

const developer = `namespace "shop" {
  policy       = "write"
  capabilities = ["alloc-exec"]
  variables {
    path "*" {
      capabilities = ["list", "write"]
    }
  }
}
namespace "$${x}*" {
  capabilities = ["deny"]
}
node {
  policy = "read"
}
volume {
  policy = "write"
}
`

func developerPolicy() *state.ACLPolicy {
	return &state.ACLPolicy{
		Namespaces: []state.NamespaceRule{
			{Name: "shop", Access: "write", Capabilities: []string{"alloc-exec"},
				Variables: []state.VariableRule{{Path: "*", Capabilities: []string{"list", "write"}}}},
			{Name: "${x}*", Capabilities: []string{"deny"}},
		},
		Node: "read", Volume: "write",
	}
}

func TestPolicies(t *testing.T) {
	for name, text := range map[string]string{
		"HCL": developer,
		"HCL as JSON": `{"namespace": {"shop": {"policy": "write", "capabilities": ["alloc-exec"],
			"variables": {"path": {"*": {"capabilities": ["list", "write"]}}}}, "${x}*": {"capabilities": ["deny"]}},
			"node": {"policy": "read"}, "volume": {"policy": "write"}}`,
		"the API's JSON": `{"Name": "", "Namespaces": [{"Name": "shop", "Access": "write", "Capabilities": ["alloc-exec"],
			"Variables": [{"Path": "*", "Capabilities": ["list", "write"]}]}, {"Name": "${x}*", "Capabilities": ["deny"]}],
			"Node": "read", "Volume": "write", "CreateIndex": 7, "ModifyIndex": 8, "BuiltIn": false}`,
	} {
		got, diags := ParsePolicy(Source{Name: "p", Data: []byte(text)}, granted)
		if diff := cmp.Diff(developerPolicy(), got); diff != "" || len(diags) > 0 {
			t.Errorf("%s: %v\n%s", name, diags, diff)
		}
	}
	if diff := cmp.Diff(developer, PolicyText(developerPolicy())); diff != "" {
		t.Error(diff)
	}
}

func TestPolicyErrors(t *testing.T) {
	for text, want := range map[string]string{
		"": `p:1:1: the file is empty (Policies are written in HCL: namespace "shop" { policy = "read" })`,
		"node {\n  policy = \"raed\"\n}": `p:2:12: policy must be one of read, write, deny, is "raed"; ` +
			`did you mean "read"?`,
		"node {}": `p:1:6: missing required argument (The argument "policy" is required, but no definition was found)`,
		"nodes {\n  policy = \"read\"\n}": `p:1:1: unsupported block type (Blocks of type "nodes" are not expected here. ` +
			`Did you mean "node"?)`,
		"namespace \"a\" {\n  polcy = \"read\"\n}": `p:2:3: unsupported argument (An argument named "polcy" is not ` +
			`expected here. Did you mean "policy"?)`,
		"namespace \"a\" {\n  capabilities = [\"read-jobs\"]\n}": `p:2:19: unknown capability "read-jobs"; did you ` +
			`mean "read-job"? (Valid capabilities are read-job, submit-job, alloc-exec, alloc-node-exec, deny)`,
		"namespace \"a\" {\n  capabilities = \"read-job\"\n}": `p:2:18: capabilities must be a list: ` +
			`capabilities = ["read-job"]`,
		"namespace \"a\" {\n  policy = read\n}": `p:2:12: variables not allowed (Variables may not be used here)`,
		"quota {}\nquota {}":                    `p:2:1: quota is already defined on line 1: merge the two blocks`,
		"namespace \"a\" {\n  variables {\n    path \"x\" {\n      capabilities = [\"raed\"]\n    }\n  }\n}": `p:4:23: a ` +
			`capability of variables must be one of list, read, write, destroy, deny, is "raed"; did you mean "read"?`,
		"job \"x\" {}": `p:1:1: this is a job file, not an access policy (Policies are written in HCL: ` +
			`namespace "shop" { policy = "read" })`,
		`{"Name": "x", "Nodes": "read"}`: `p:1:1: unknown field "Nodes"`,
		`{"node": {"policy": 1}}`:        `p:1:21: policy must be a quoted string: policy = "read"`,
		"x = 1":                          `p:1:1: unsupported argument (An argument named "x" is not expected here)`,
	} {
		if p, diags := ParsePolicy(Source{Name: "p", Data: []byte(text)}, granted); diags.Error() != want || p != nil {
			t.Errorf("%q:\n got %s\nwant %s", text, diags.Error(), want)
		}
	}
}

// TestNomadPolicies checks that Nomad-only rules are dropped with a warning.
func TestNomadPolicies(t *testing.T) {
	p, diags := ParsePolicy(Source{Name: "p", Data: []byte(`
namespace "*" {
  policy       = "read"
  capabilities = ["host-volume-read", "alloc-node-exec", "read-job"]
}
host_volume "*" {
  policy = "write"
}
node_pool "*" {
  policy = "read"
}
plugin {
  policy = "list"
}
quota {
  policy = "read"
}`)}, granted)
	want := &state.ACLPolicy{Namespaces: []state.NamespaceRule{{Name: "*", Access: "read",
		Capabilities: []string{"alloc-node-exec", "read-job"}}},
		HostVolumes: []state.HostVolumeRule{{Name: "*", Access: "write"}}}
	if diff := cmp.Diff(want, p); diff != "" {
		t.Error(diff)
	}
	var messages []string
	for _, d := range diags {
		messages = append(messages, d.String())
	}
	if got := strings.Join(messages, "\n"); len(diags) != 4 || !strings.Contains(got, "p:12:1: plugin has no effect") {
		t.Errorf("got %s", got)
	}
}

func TestPoliciesInHCL1(t *testing.T) {
	want := &state.ACLPolicy{Namespaces: []state.NamespaceRule{{Name: "A", Access: "read",
		Variables: []state.VariableRule{{Path: "x/*", Capabilities: []string{"list"}}}}}}
	for _, text := range []string{
		`namespace "A" { policy = "read", variables { path "x/*" { capabilities = ["list",] } } }`,
		`Namespace A { "Policy" = "read" variables path "x/*" { capabilities = ["list"] } }`,
		`namespace "A" { policy = "read", variables = { path = [{ "x/*" = { capabilities = ["list"] } }] } }`,
		`{"namespace": {"A": {"policy": "read", "variables": {"path": {"x/*": {"capabilities": ["list"],}}},}}}`,
	} {
		got, diags := ParsePolicy(Source{Name: "p", Data: []byte(text)}, granted)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: %v\n%s", text, diags, diff)
		}
	}

	for text, want := range map[string]string{
		`namespace "a" { policy = "raed", capabilities = [] }`:           `p:1:26: policy must be one of`,
		`namespace "a" { policy = "read", capabilities = } }`:            "p:1:",
		`namespace "a" { policy = "read", capabilities = ["deny" } }`:    "p:1:",
		`namespace "a" { policy = "read", policy = "deny" }`:             "p:1:",
		`{"node": {"policy": "read"}, "namespace": {`:                    "p:1:",
		"node " + strings.Repeat("{ a ", 100) + strings.Repeat("}", 100): "nested deeper",
	} {
		p, diags := ParsePolicy(Source{Name: "p", Data: []byte(text)}, granted)
		if p != nil || !strings.Contains(diags.Error(), want) {
			t.Errorf("%s: got %+v and %v, want %q", text, p, diags, want)
		}
	}
}
