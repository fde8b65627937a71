package jobspecs

import (
	"fmt"
	"strings"
	"testing"
)

func TestEmptyAllowListsAreRefused(t *testing.T) {
	group := func(body string) string {
		return "job \"j\" {\ngroup \"g\" {\n" + body + "\ntask \"t\" { driver = \"docker\" }\n}\n}"
	}
	policy := func(list string) string { return group("network {\nmode = \"bridge\"\nallow_from = " + list + "\n}") }

	for _, c := range []struct{ text, want string }{
		{policy(`[]`), "allow_from is empty"},
		{policy(`[for s in ["a"] : s if s == "b"]`), "allow_from is empty"},
		{policy(`compact([""])`), "allow_from is empty"},
		{policy(`["none"]`), ""},
		{policy(`null`), ""},
		{group("service {\nport = 80\ningress { hosts = [] }\n}"), "hosts is empty"},
		{group("service {\nport = 80\ningress {}\n}"), ""},
		{`{"ID": "j", "TaskGroups": [{"Name": "g", "Networks": [{"AllowFrom": []}],
			"Tasks": [{"Name": "t", "Driver": "docker"}]}]}`, "allow_from is empty"},
		{`{"job": {"j": {"group": {"g": {"network": {"allow_from": []}, "task": {"t": {"driver": "docker"}}}}}}}`,
			"allow_from is empty"},
	} {
		j, diags := Parse(Source{Data: []byte(c.text)}, Inputs{})
		if (j != nil) != (c.want == "") || !strings.Contains(fmt.Sprintf("%#v", diags), c.want) {
			t.Errorf("%s\ngot %#v, want %q", c.text, diags, c.want)
		}
	}
}
