package state

import "testing"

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
