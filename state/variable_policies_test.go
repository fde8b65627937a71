package state

import "testing"

func TestTemplateAccess(t *testing.T) {
	web := JobACL{Namespace: "default", JobID: "web"}
	for name, c := range map[string]struct {
		attached                         JobACL
		semantics, capability, namespace string
		level                            int
		path                             string
		want                             bool
	}{
		"granted":              {web, "", "read", "default", 5, "mail", true},
		"in another namespace": {web, "", "read", "common", 5, "mail", true},
		"only listed":          {web, "", "list", "common", 5, "named", false},
		"another job":          {JobACL{Namespace: "default", JobID: "db"}, "", "read", "default", 5, "mail", false},
		"another group": {JobACL{Namespace: "default", JobID: "web", Group: "x"}, "", "read", "default", 5, "mail",
			false},
		"denied":                    {web, "", "deny", "default", 5, "named", false},
		"denied before the upgrade": {web, "", "deny", "default", 0, "named", true},
		"own path denied":           {web, "", "deny", "default", 5, "nomad/jobs/web", false},
		"own path as in Nomad":      {web, SemanticsNomad, "deny", "default", 5, "nomad/jobs/web", true},
		"denied as in Nomad":        {web, SemanticsNomad, "deny", "default", 5, "named", false},
	} {
		j := testJob("web", 1)
		task(j).Templates = []Template{{EmbeddedTmpl: `{{ nomadVar "named" }}`}}
		p := &ACLPolicy{JobACL: &c.attached, Semantics: c.semantics, WrittenAtLevel: c.level,
			Namespaces: []NamespaceRule{{Name: c.namespace,
				Variables: []VariableRule{{Path: "*", Capabilities: []string{c.capability}}}}}}

		access := NewStore().Snapshot().templateAccess(j, group(j), task(j), []*ACLPolicy{p})
		if got := access.Reads(c.namespace, c.path); got != c.want || access.Reads("third", c.path) {
			t.Errorf("%s: got %t, want %t and no access to other namespaces", name, got, c.want)
		}
	}
}
