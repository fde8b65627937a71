package auth

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

const deployContainers = string(api.CapDeployContainers)

func variablePolicy(namespace, capability string) *state.ACLPolicy {
	p := namespacePolicy(namespace, "")
	p.Namespaces[0].Variables = []state.VariableRule{{Path: "*", Capabilities: []string{capability}}}
	return p
}

func TestConfined(t *testing.T) {
	r := rights(namespacePolicy("ci", "", deployContainers), namespacePolicy("read", "read"),
		namespacePolicy("write", "write"), namespacePolicy("host", "", "submit-job", "host-access"),
		namespacePolicy("scale", "scale"), namespacePolicy("dispatch", "", "dispatch-job"))
	for _, tt := range []struct {
		namespace         string
		capability        api.Capability
		allowed, confined bool
	}{
		{"ci", api.CapSubmitJob, true, true},
		{"ci", api.CapScaleJob, true, true},
		{"ci", api.CapDispatchJob, true, true},
		{"ci", api.CapAllocExec, false, false},
		{"write", api.CapSubmitJob, true, true},
		{"write", api.CapScaleJob, true, true},
		{"write", api.CapDispatchJob, true, true},
		{"host", api.CapSubmitJob, true, false},
		{"host", api.CapScaleJob, true, false},
		{"scale", api.CapScaleJob, true, false},
		{"dispatch", api.CapDispatchJob, true, true},
		{"read", api.CapSubmitJob, false, false},
		{"other", api.CapSubmitJob, false, false},
	} {
		allowed, confined := r.Allows(tt.capability, tt.namespace), r.Confined(tt.capability, tt.namespace)
		if allowed != tt.allowed || confined != tt.confined {
			t.Errorf("%+v: got allowed = %t, confined = %t", tt, allowed, confined)
		}
	}
}

func TestIncludes(t *testing.T) {
	caller := rights(&state.ACLPolicy{Node: "read"}, namespacePolicy("*", "", "list-jobs"),
		namespacePolicy("team-*", "read", deployContainers), namespacePolicy("team-secret", "", "list-jobs"))
	for name, tt := range map[string]struct {
		attached *state.ACLPolicy
		want     bool
	}{
		"reads nodes":  {&state.ACLPolicy{Node: "read"}, true},
		"writes nodes": {&state.ACLPolicy{Node: "write"}, false},

		"denies a host volume": {mountPolicy("certs", "deny"), true},
		"reads a host volume":  {mountPolicy("certs", "read"), false},
		"writes a host volume": {mountPolicy("certs", "write"), false},

		"reads jobs":              {namespacePolicy("team-a", "read"), true},
		"reads jobs elsewhere":    {namespacePolicy("other", "read"), false},
		"reads jobs by a pattern": {namespacePolicy("team-*", "read"), false},
		"lists jobs by a pattern": {namespacePolicy("team-*", "", "list-jobs"), true},
		"denies a namespace":      {namespacePolicy("other", "", "deny"), true},
		"executes commands":       {namespacePolicy("team-a", "", "alloc-exec"), false},

		"deploys containers": {namespacePolicy("team-a", "", deployContainers), true},
		"submits jobs":       {namespacePolicy("team-a", "", "submit-job"), true},
		"has host access":    {namespacePolicy("team-a", "", "submit-job", "host-access"), false},
		"scales any job":     {namespacePolicy("team-a", "", "scale-job"), false},
		"dispatches jobs":    {namespacePolicy("team-a", "", "dispatch-job"), true},

		"reads variables":           {variablePolicy("team-a", state.VariableRead), true},
		"reads variables elsewhere": {variablePolicy("other", state.VariableRead), false},
		"writes variables":          {variablePolicy("team-a", state.VariableWrite), false},
		"destroys variables":        {variablePolicy("team-a", state.VariableDestroy), false},
	} {
		if got := caller.Includes(tt.attached); got != tt.want {
			t.Errorf("a policy that %s: got %t, want %t", name, got, tt.want)
		}
	}
}
