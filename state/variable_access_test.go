package state

import (
	"slices"
	"testing"
)

func TestReadsVariable(t *testing.T) {
	read := func(text, path string) bool {
		j := testJob("team/web", 1)
		task(j).Templates = []Template{{EmbeddedTmpl: text}}
		task(j).Env = map[string]string{"CONFIG": "from/env"}
		return j.ReadsVariable(group(j), task(j), path)
	}
	for path, want := range map[string]bool{
		"nomad/jobs": true, "nomad/jobs/team/web": true, "nomad/jobs/team/web/web": true,
		"nomad/jobs/team/web/web/server": true,
		"nomad/jobs/team/web/web/other":  false, "nomad/jobs/team": false, "nomad/jobs/other": false, "nomad": false,
		"app": false, "from/env": true, "from/env/below": true, "from": true,
	} {
		if got := read("x", path); got != want {
			t.Errorf("%s by itself: %t", path, got)
		}
	}
	for _, c := range []struct {
		text, path string
		want       bool
	}{
		{`{{ with nomadVar "app/db" }}`, "app/db", true},
		{`{{ with nomadVar "app/db" }}`, "app", true},
		{`{{ with nomadVar "app/db" }}`, "app/other", false},
		{`{{ with nomadVar "app/db@default" }}`, "app/db", true},
		{"{{ with nomadVar `/app/db` }}", "app/db", true},
		{`{{ with nomadVar "app/db2" }}`, "app/db", false},
		{`{{ with nomadVar "my/app/db" }}`, "app/db", false},
		{`{{ range nomadVarList "app/" }}`, "app/db/x", true},
		{`{{ range ls "app" }}`, "app/db", true},
		{`{{ nomadVar (printf "app/%s" .) }}`, "app/db", true},
		{`{{ key "app/db/password" }}`, "app/db", true},
		{`{{ key "app/db/password" }}`, "app", false},
		{`"url": "{{ (nomadVar "app/db").url }}"`, "app/db", true},
		{`{{ with secret "kv/data/app" }}`, "kv/app", true},
		{`{{ with secret "kv/data/app" }}`, "kv/other", false},
		{`# app/db`, "app/db", false},
	} {
		if got := read(c.text, c.path); got != c.want {
			t.Errorf("%s reads %s: %t", c.text, c.path, got)
		}
	}
}

// TestComputedVariablePaths checks that a task may read the paths that its templates build, and not their neighbors.
func TestComputedVariablePaths(t *testing.T) {
	for _, c := range []struct{ text, allowed, refused string }{
		{`printf "%s/db" (env "NOMAD_JOB_NAME")`, "shop/db", "shopping/db"},
		{`printf "%s-prod/db" (env "NOMAD_JOB_ID")`, "shop-prod/db", "other-prod/db"},
		{`print (env "NOMAD_TASK_NAME") "_x"`, "app_x", "shop/x"},
		{`printf "team-%s/db" (env "NOMAD_ALLOC_INDEX")`, "team-1/db", "teams/db"},
		{`print "team-" (env "NOMAD_ALLOC_INDEX")`, "team-1", "teams"},
		{`printf "kv/data/%s/db" (env "meta.rack")`, "kv/r1/db", "kv2/r1/db"},
		{`printf "%s/db" (env "NOMAD_DC")`, "east/db", "west/db"},
		{`printf "%s-db" (env "NOMAD_META_stage")`, "test-db", "prod-db"},
		{`secret (env "OWN")`, "vault/shop", "other/shop"},
		{`secrets "kv/metadata/app/"`, "kv/app/one", "kv/other"},
		{`secret "kv/data/app?version=1"`, "kv/app", "kv/apple"},
		{`env "HOME"`, "nomad/jobs/shop/web", "nomad/jobs/parent/web"}, // it is not a run of that job
	} {
		j := &Job{ID: "shop", Name: "shop", ParentID: "parent", Datacenters: []string{"east"},
			Meta: map[string]string{"stage": "test"}}
		g := &TaskGroup{Name: "web"}
		task := &Task{Name: "app", Env: map[string]string{"OWN": "vault/data/${NOMAD_JOB_NAME}"},
			Templates: []Template{{EmbeddedTmpl: "{{ " + c.text + " }}"}}}
		if !j.ReadsVariable(g, task, c.allowed) || j.ReadsVariable(g, task, c.refused) {
			t.Errorf("%s: want access to %s and not to %s", c.text, c.allowed, c.refused)
		}
	}
}

// TestVariablesOfTask compares the list for a task with a scan of all variables.
func TestVariablesOfTask(t *testing.T) {
	h := storeWithVariables(t)
	paths := []string{"a", "a-b", "a-b/c", "a/b", "a/b/c", "a/bc", "a/c", "ab", "b", "b/a",
		"nomad/jobs", "nomad/jobs/x"}
	for _, path := range paths {
		h.must(putVariable(path, 1, nil))
		h.must(putVariable(path, 2, nil))
	}
	snap, quoted := h.snap(), append([]string{"a%s", "a-", "a/", "a/b%s", "missing"}, paths...)
	for _, first := range quoted {
		for _, second := range quoted {
			j := testJob("web", 1)
			task(j).Templates = []Template{{EmbeddedTmpl: `{{ "` + first + `" "` + second + `" }}`}}
			for _, prefix := range append([]string{"", "a/", "n"}, paths...) {
				want := slices.DeleteFunc(slices.Collect(snap.Variables("default", prefix)),
					func(v *Variable) bool { return !j.ReadsVariable(group(j), task(j), v.Path) })
				got := slices.Collect(snap.TemplateAccess(j, group(j), task(j)).List(j.Namespace, prefix))
				if !slices.Equal(got, want) {
					t.Errorf("%q and %q, prefix %q: got %d variables, want %d", first, second, prefix,
						len(got), len(want))
				}
			}
		}
	}
}

// TestListVisitsOnlyReadablePaths checks that listing everything scans only the paths that the task may read.
func TestListVisitsOnlyReadablePaths(t *testing.T) {
	got := pathRanges([]variablePattern{{path: "app"}, {path: "app/db"}, {path: "db", exact: true}}, "")
	want := []VariableDependency{{Path: "app"}, {Path: "app/", Prefix: true}, {Path: "db"}}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
