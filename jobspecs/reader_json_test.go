package jobspecs

import "testing"

// TestEmptyStringIsUnset checks that the empty strings that programs write for unset fields get their defaults.
func TestEmptyStringIsUnset(t *testing.T) {
	j, diags := ParseJSON([]byte(`{"ID": "a", "Name": "", "Region": "", "Namespace": "", "NodePool": "",
		"TaskGroups": [{"Name": "g", "Tasks": [{"Name": "t", "Driver": "exec", "Config": {"command": "x"}}]}]}`))
	if diags.HasErrors() {
		t.Fatal(diags)
	}
	if j.Name != "a" || j.Region != "global" || j.Namespace != "default" || j.NodePool != "default" {
		t.Errorf("got %q, %q, %q, %q", j.Name, j.Region, j.Namespace, j.NodePool)
	}
}

// Nomad's servers return a field that its clients do not have.
func TestServiceNamespaceFromNomad(t *testing.T) {
	j, diags := ParseJSON([]byte(`{"ID": "a", "TaskGroups": [{"Name": "g", "Tasks": [{"Name": "t", "Driver": "fake"}],
		"Services": [{"Name": "web", "PortLabel": "8080", "Provider": "nomad", "Namespace": "default"}]}]}`))
	if j == nil || len(diags) > 0 || j.TaskGroups[0].Services[0].Name != "web" {
		t.Errorf("got %+v and %v", j, diags)
	}
}
