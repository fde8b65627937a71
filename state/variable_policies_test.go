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

func TestOlderPolicyListsOnlyReadableVariables(t *testing.T) {
	for level, want := range map[int]bool{0: false, 5: true} {
		j := testJob("web", 1)
		p := &ACLPolicy{JobACL: &JobACL{Namespace: "default"}, WrittenAtLevel: level, Namespaces: []NamespaceRule{
			{Name: "*", Variables: []VariableRule{{Path: "*", Capabilities: []string{VariableList}}}}}}

		access := NewStore().Snapshot().templateAccess(j, group(j), task(j), []*ACLPolicy{p})
		if got := access.shows(&Variable{Namespace: "default", Path: "mail"}); got != want {
			t.Errorf("written at level %d: got %t, want %t", level, got, want)
		}
	}
}

func TestOnlyRunsReadTheVariablesOfTheirParent(t *testing.T) {
	p := AllowAll("all")
	p.JobACL = &JobACL{Namespace: "default", JobID: "web"}
	for id, want := range map[string]bool{"other": false, "web/periodic-1": true} {
		j := testJob(id, 1)
		j.ParentID = "web"

		access := NewStore().Snapshot().templateAccess(j, group(j), task(j), []*ACLPolicy{p})
		if access.Reads("common", "mail") != want || access.Reads("default", "nomad/jobs/web") != want {
			t.Errorf("job %s: want access to be %t", id, want)
		}
	}
}
