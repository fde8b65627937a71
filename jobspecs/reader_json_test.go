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
