package jobchange

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/jobfile"
	"github.com/drover-io/drover/state"
)

func TestImageNamesCommits(t *testing.T) {
	version := func(digit string) Version {
		digest := "sha256:" + strings.Repeat(digit, 64)
		task := state.Task{Name: "t", Config: map[string]any{"image": "shop:1@" + digest}}
		v := Version{Job: &state.Job{TaskGroups: []state.TaskGroup{{Name: "g", Tasks: []state.Task{task}}}}}
		record := state.Build{Digest: state.ShortDigest(digest), Commit: strings.Repeat(digit, 40)}
		v.Release.Builds = []state.Build{record}
		return v
	}

	a, b := version("a"), version("b")
	got := Describe(state.DiffJobs(a.Job, b.Job), a, b, nil)
	if len(got) != 1 || got[0].Setting != "image" || got[0].Note != "commit aaaaaaa => bbbbbbb" {
		t.Errorf("got %+v", got)
	}
	if got := b.Commits(); got != "bbbbbbb" {
		t.Errorf("got the commits %q", got)
	}
}

func TestDescribe(t *testing.T) {
	block := func(path, pairs string) []state.Template {
		env := fmt.Sprintf(`{{ droverSecretEnv %q false "db"%s }}`, path, pairs)
		return []state.Template{
			{DestPath: "secrets/db.json", EmbeddedTmpl: fmt.Sprintf("{{ nomadVar %q | toJSON }}", path)},
			{DestPath: "secrets/.db.env", EmbeddedTmpl: env},
		}
	}
	tags := func(rule string) []state.Service { return []state.Service{{Name: "s", Tags: []string{rule}}} }

	for _, c := range []struct {
		before, after state.Task
		want          string
	}{
		{after: state.Task{Templates: block("a", "")}, want: "secret block db: >a"},
		{state.Task{Templates: block("a", "")}, state.Task{Templates: block("b", "")}, "secret block db: a>b"},
		{state.Task{Templates: block("a", ` "A" "x"`)}, state.Task{Templates: block("a", ` "B" "x"`)},
			"secret: A>; secret: >B"},
		{state.Task{Templates: block("a", ` "A" "x"`)}, state.Task{Templates: block("a", ` "A" "y"`)},
			"secret block db: >its options changed"},
		{state.Task{Templates: block("a", "")[:1]}, state.Task{Templates: block("b", "")[:1]},
			`file secrets/db.json: {{ nomadVar "a" | toJSON }}>{{ nomadVar "b" | toJSON }}`},
		{before: state.Task{Env: map[string]string{"KEY": "${secret.app.KEY}"}}, want: "secret: KEY>"},
		{state.Task{Env: map[string]string{"KEY": "x"}}, state.Task{Env: map[string]string{"KEY": "${secret.a.K}"}},
			"secret: >KEY"},
		{state.Task{Services: tags("r=Host(`a`)")}, state.Task{Services: tags("r=Host(`b`)")},
			"host: a>; host: >b; service.s.tags: [\"r=Host(`a`)\"]>[\"r=Host(`b`)\"]"},
	} {
		version := func(task state.Task) Version {
			task.Name = "t"
			return Version{Job: &state.Job{TaskGroups: []state.TaskGroup{{Name: "g", Tasks: []state.Task{task}}}}}
		}

		var got []string
		a, b := version(c.before), version(c.after)
		for _, x := range Describe(state.DiffJobs(a.Job, b.Job), a, b, nil) {
			got = append(got, x.Setting+": "+x.Old+">"+x.New+x.Note)
		}
		if got := strings.Join(got, "; "); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}

func TestFlagsOfDeploy(t *testing.T) {
	parse := jobspecs.SubmissionParser(nil)
	files := map[*state.Job]*state.Submission{}
	generate := func(from Version, s deploy.JobSettings) Version {
		t.Helper()
		req := deploy.JobGenerateRequest{Name: "s", Job: from.Job, Submission: files[from.Job], Settings: s,
			Level: state.MaxLevel}
		out, err := jobfile.Generate(req, parse)
		if err != nil {
			t.Fatal(err)
		}
		files[out.Job] = out.Submission
		return Version{Job: out.Job}
	}
	describe := func(a, b Version) string {
		var all []string
		for _, x := range Describe(state.DiffJobs(a.Job, b.Job), a, b, nil) {
			all = append(all, x.Setting+": "+x.Old+">"+x.New)
		}
		return strings.Join(all, "; ")
	}

	plain := generate(Version{}, deploy.JobSettings{Image: "a:1"})
	served := generate(plain, deploy.JobSettings{Port: 80})
	for _, c := range []struct {
		from         Version
		flags        deploy.JobSettings
		want, revert string
	}{
		{plain, deploy.JobSettings{Port: 80, CheckPath: new("/up")}, "check path: >/up; port: >80",
			"check path: /up>; port: 80>"},
		{plain, deploy.JobSettings{Port: 80}, "check type: >tcp; port: >80", "port: 80>"},
		{served, deploy.JobSettings{Port: 81, CheckPath: new("/up"), Hosts: []string{"a.internal"}},
			"check host: >a.internal; check path: >/up; host: >a.internal; port: 80>81",
			"check host: a.internal>; check path: /up>; host: a.internal>; port: 81>80"},
		{plain, deploy.JobSettings{Before: new("up"), KillTimeout: time.Second}, "before: >up; kill timeout: 30s>1s",
			"before: up>; kill timeout: 1s>30s"},
		{plain, deploy.JobSettings{Volume: "/d"},
			"canaries: 1>; volume at /d: >s-data",
			"automatic promotion: >true; canaries: >1; volume at /d: s-data>"},
		{plain, deploy.JobSettings{Volume: "/d", VolumeMB: 50},
			"canaries: 1>; size of volume data: >50 MiB; volume at /d: >s-data",
			"automatic promotion: >true; canaries: >1; volume at /d: s-data>"},
	} {
		next := generate(c.from, c.flags)
		if got := describe(c.from, next); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
		if got := describe(next, c.from); got != c.revert {
			t.Errorf("for the revert, got %s, want %s", got, c.revert)
		}
	}
}

// A task may get only the items of its env file that its env block refers to.
func TestSecretThatItsEnvFileKeeps(t *testing.T) {
	const old, updated = "nomad/jobs/s/env-file/v-aaaaaaaaaa", "nomad/jobs/s/env-file/v-bbbbbbbbbb"
	files := map[string]map[string]string{old: {"A": "1", "B": "1"}, updated: {"A": "2", "B": "1", "C": "1"}}
	version := func(path string, names ...string) Version {
		task := state.Task{Name: "t", Env: map[string]string{}, Templates: []state.Template{
			{DestPath: "secrets/.env_file.env", EmbeddedTmpl: fmt.Sprintf(`{{ droverSecretEnv %q false "x" }}`, path)},
		}}
		for _, name := range names {
			task.Env[name] = "${secret.env_file." + name + "}"
		}
		return Version{Job: &state.Job{TaskGroups: []state.TaskGroup{{Name: "g", Tasks: []state.Task{task}}}}}
	}

	var got []string
	a, b := version(old, "A"), version(updated, "A", "B", "C")
	items := func(path string) map[string]string { return files[path] }
	for _, x := range Describe(state.DiffJobs(a.Job, b.Job), a, b, items) {
		got = append(got, x.Setting+": "+x.New+x.Note)
	}
	if got, want := strings.Join(got, "; "), "env file: C added; A changed; secret: B"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
