package inputs

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// checkout is a directory with a project. Git ignores the files whose names lack "compose.yml" and "public".
type checkout struct {
	t        *testing.T
	dir      string
	shell    []string
	envFiles []string
	modified bool // its committed env files have changes
	noLocal  bool
	fromGit  bool
	pipeline bool
	allow    api.Allow
}

func newCheckout(t *testing.T, files ...string) *checkout {
	c := &checkout{t: t, dir: filepath.Join(t.TempDir(), "shop")}
	c.write(files...)
	return c
}

// write takes pairs of a name and a text.
func (c *checkout) write(files ...string) {
	for pair := range slices.Chunk(files, 2) {
		name := filepath.Join(c.dir, pair[0])
		err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(pair[1]), 0o600))
		if err != nil {
			c.t.Fatal(err)
		}
	}
}

// deployed is a job with its secrets.
type deployed struct {
	Job    string
	Values map[string]map[string]string
}

func (d deployed) String() string { return fmt.Sprint(d.Job, d.Values) }

// apply converts the project with what the cluster keeps, and merges its inputs like the leader.
func (c *checkout) apply(cluster *Kept) (deployed, error) {
	in := compose.Input{
		Dir: c.dir, JobDir: c.dir, Apply: true, Environ: c.shell, Kept: cluster.Masked(), NoLocal: c.noLocal,
		Tracking: func(path string) compose.Tracking {
			switch name := filepath.Base(path); {
			case name == "public.env" && c.modified:
				return compose.Modified
			case name == "compose.yml", strings.Contains(name, "public"):
				return compose.Tracked
			}
			return compose.Ignored
		},
	}
	if c.fromGit {
		in.SetCommand = "set"
	}
	for _, name := range c.envFiles {
		in.EnvFiles = append(in.EnvFiles, filepath.Join(c.dir, name))
	}
	in.KeptEnvFiles = in.EnvFiles
	for _, name := range []string{"compose.yml", "override.yml", "public.yml"} {
		if text, err := os.ReadFile(filepath.Join(c.dir, name)); err == nil {
			in.Files = append(in.Files, compose.Source{Name: filepath.Join(c.dir, name), Text: text})
		}
	}
	if shown := fmt.Sprint(in.Kept); strings.Contains(shown, "sesame") {
		c.t.Errorf("a client is shown a secret: %s", shown)
	}

	r, err := compose.Convert(c.t.Context(), in)
	if err != nil {
		return deployed{}, err
	}
	if strings.Contains(string(r.Job), "sesame") || api.HasReference(string(r.Job)) {
		c.t.Errorf("the job shows a secret or a reference:\n%s", r.Job)
	}

	request := &api.ProjectValues{Inputs: r.Inputs, Values: r.Values}
	if err := cluster.Resolve(request); err != nil {
		return deployed{}, err
	}
	from := Checkout{Project: state.Project{Path: c.dir}, Allow: c.allow, IsPipeline: c.pipeline}
	return deployed{string(r.Job), r.Values}, cluster.Merge(request.Inputs, from, len(cluster.inputs) > 0)
}

func (c *checkout) mustApply(cluster *Kept) deployed {
	c.t.Helper()
	d, err := c.apply(cluster)
	if err != nil {
		c.t.Fatal(err)
	}
	return d
}

func (c *checkout) wantSame(cluster *Kept, want deployed) {
	c.t.Helper()
	if diff := cmp.Diff(want, c.mustApply(cluster)); diff != "" {
		c.t.Errorf("(-want +got):\n%s", diff)
	}
}

func (c *checkout) wantValue(cluster *Kept, want string) {
	c.t.Helper()
	if got := c.mustApply(cluster).String(); !strings.Contains(got, want) {
		c.t.Errorf("want %s in:\n%s", want, got)
	}
}

func (c *checkout) wantRefusal(cluster *Kept, code cause.Code, text string) {
	c.t.Helper()
	before := slices.Clone(cluster.inputs)
	_, err := c.apply(cluster)
	if e, ok := errors.AsType[*api.Error](err); !ok || e.Cause != code || !strings.Contains(e.Error(), text) {
		c.t.Errorf("got %v, want %s with %q", err, code, text)
	}
	if diff := cmp.Diff(before, cluster.inputs); diff != "" || strings.Contains(fmt.Sprint(err), "sesame") {
		c.t.Errorf("the refusal %v shows or changes a secret:\n%s", err, diff)
	}
}

func service(keys string) string {
	return "services:\n  web:\n    image: app:${TAG:-1}\n    " + keys + "\n"
}

// generatedProject uses each variable in a random way.
func generatedProject(r *rand.Rand) string {
	forms := []string{
		"%s", "%[1]s=$%[1]s", "X_%[1]s=${%[1]s:-dev}", "Y_%[1]s=a-${%[1]s:?}-b", "Z_%[1]s=db://u:$%[1]s@db",
	}

	var text strings.Builder
	text.WriteString("services:\n")
	for _, name := range []string{"web", "db"} {
		var env []string
		for _, variable := range strings.Fields("DB_PASSWORD API_TOKEN DB_URL LOGIN MODE DB_NAME") {
			if r.IntN(3) > 0 {
				env = append(env, fmt.Sprintf("%q", fmt.Sprintf(forms[r.IntN(len(forms))], variable)))
			}
		}
		fmt.Fprintf(&text, "  %s:\n    image: app:${TAG:-1}\n    environment: [%s]\n", name, strings.Join(env, ", "))

		for _, keys := range []string{
			"env_file: [public.env, app.env, {path: extra.env, required: false}]", "command: serve $DB_PASSWORD $MODE",
			"healthcheck: {test: ping $API_TOKEN}", "secrets: [key, pin]", "configs: [inline, passed]",
			"cpus: ${CPUS:-1}",
		} {
			if r.IntN(2) > 0 {
				text.WriteString("    " + keys + "\n")
			}
		}
	}
	text.WriteString("secrets: {key: {file: key}, pin: {environment: HIDDEN}}\n" +
		"configs: {inline: {content: 'token $API_TOKEN'}, passed: {environment: HIDDEN}}\n")
	return text.String()
}

func TestCleanCloneChangesNothing(t *testing.T) {
	for seed := range uint64(30) {
		r, cluster := rand.New(rand.NewPCG(seed, 1)), &Kept{key: []byte("key")}
		owner, clone := newCheckout(t), newCheckout(t)
		owner.allow.Secrets = true // it moves secrets between its shell and its file

		for edit := range 3 {
			project := generatedProject(r)
			for _, c := range []*checkout{owner, clone} {
				c.write("compose.yml", project, "public.env", "LEVEL=info\nBUILT=x${HIDDEN}\nLEVEL2=$LEVEL")
			}

			n := fmt.Sprint(r.IntN(3))
			values := map[string]string{
				"DB_PASSWORD": "sesame-pw" + n, "API_TOKEN": "sesame-token", "HIDDEN": "sesame-pin" + n,
				"DB_URL": "pg://bob:sesame-url" + n + "@db", "MODE": "live" + n, "DB_NAME": "shop", "TAG": "2",
				"CPUS": "0.5",
			}
			file := ""
			owner.shell = nil
			for _, name := range slices.Sorted(maps.Keys(values)) {
				if r.IntN(4) == 0 {
					owner.shell = append(owner.shell, name+"="+values[name])
				} else {
					file += name + "=" + values[name] + "\n"
				}
			}
			owner.write(".env", file+"LOGIN=bob/${DB_PASSWORD}", "key", "sesame\xff"+n,
				"app.env", "PAYMENT_KEY=sesame-pay"+n+"\nEMPTY=\nCOPY=${DB_PASSWORD}\nLEVEL=sesame-level")

			want := owner.mustApply(cluster)
			clone.wantSame(cluster, want)
			clone.wantSame(cluster, want)
			owner.wantSame(cluster, want)

			owner.noLocal = true
			owner.wantSame(cluster, want)
			owner.noLocal = false
			if t.Failed() {
				t.Fatalf("seed %d, edit %d:\n%s\n%q\n%s", seed, edit, project, owner.shell, file)
			}
		}
	}
}

func TestOnlyAHolderEditsALocalFile(t *testing.T) {
	project := service("environment: [DB_PASSWORD, 'DEBUG=${DEBUG:-0}']\n    secrets: [key]\n"+
		"    env_file: [app.env, {path: extra.env, required: false}]") + "secrets: {key: {file: key}}"
	live := []string{"compose.yml", project, ".env", "DB_PASSWORD=sesame1", "app.env", "A=sesame2", "key", "sesame3"}

	for _, c := range []struct{ file, text, named string }{
		{".env", "DB_PASSWORD=dev", ".env (DB_PASSWORD)"}, {".env", "DB_PASSWORD=", ".env (DB_PASSWORD)"},
		{".env", "COMPOSE_PROFILES=dev", "COMPOSE_PROFILES"}, {".env", "COMPOSE_FILE=dev.yml", "COMPOSE_FILE"},
		{".env", "DEBUG=1", ".env (DEBUG)"}, {"app.env", "", "app.env"}, {"key", "dev", "key"},
		{"extra.env", "A=dev", "extra.env"}, {"override.yml", "services: {web: {user: dev}}", "override.yml"},
	} {
		cluster := &Kept{}
		owner, colleague := newCheckout(t, live...), newCheckout(t, "compose.yml", project)
		want := owner.mustApply(cluster)
		colleague.wantSame(cluster, want)

		colleague.write(c.file, c.text)
		colleague.allow.Removals = true
		colleague.wantRefusal(cluster, cause.LocalDiffers, c.named)
		colleague.allow.Secrets = true
		if colleague.mustApply(cluster).String() == want.String() && !strings.HasPrefix(c.named, "COMPOSE_") {
			t.Errorf("%s: --update-secrets has changed nothing", c.file)
		}
	}

	cluster := &Kept{}
	owner, copied := newCheckout(t, live...), newCheckout(t, live...)
	copied.wantSame(cluster, owner.mustApply(cluster))
	copied.write(".env", "DB_PASSWORD=sesame4\nDEBUG=1")
	copied.wantValue(cluster, "sesame4")
	owner.wantRefusal(cluster, cause.LocalDiffers, "DB_PASSWORD")

	owner.write(".env", "")
	owner.shell = []string{"DB_PASSWORD=dev"}
	owner.wantRefusal(cluster, cause.LocalDiffers, "the shell (DB_PASSWORD)")
	owner.shell = []string{"DB_PASSWORD="}
	owner.wantRefusal(cluster, cause.LocalDiffers, "the shell (DB_PASSWORD)")
}

func TestPublicDefaultDoesNotReplaceAKeptValue(t *testing.T) {
	project := service("environment: [DB_PASSWORD]")
	for _, defaults := range []string{"DB_PASSWORD=dev\nTAG=3", "DB_PASSWORD=${DB_PASSWORD:-dev}\nTAG=${TAG:-3}"} {
		for _, from := range []string{"shell", "file", "cluster"} {
			cluster, files := &Kept{}, []string{"compose.yml", project, "public.env", defaults}
			owner, clone := newCheckout(t, files...), newCheckout(t, files...)
			owner.envFiles, owner.fromGit = []string{"public.env"}, from == "cluster"
			if from == "file" {
				owner.envFiles = append(owner.envFiles, "live.env")
				owner.write("live.env", "DB_PASSWORD=sesame\nTAG=2")
			} else {
				owner.shell = []string{"DB_PASSWORD=sesame", "TAG=2"}
			}

			clone.envFiles, clone.fromGit = owner.envFiles, owner.fromGit
			want := owner.mustApply(cluster)
			clone.wantSame(cluster, want)
			clone.wantSame(cluster, want)

			// An edit of a default that is no secret ends the value from a shell.
			clone.write("public.env", "DB_PASSWORD=other\nTAG=4")
			if from != "file" {
				clone.wantValue(cluster, "app:4")
			}
			clone.wantValue(cluster, "sesame")
		}
	}
}

func TestPasswordUnderAnotherNameIsNotShown(t *testing.T) {
	project := service("environment: {DB_PASSWORD: $PG, URL: 'pg://u:${DBP}@$HOST', SERVER: $HOST}\n"+
		"    logging: {options: {splunk-token: $SPLUNK}}") +
		"  tool: {image: a, profiles: [a], environment: [A_KEY=$ADM]}"
	cluster := &Kept{}
	owner := newCheckout(t, "compose.yml", project,
		".env", "PG=sesame1\nDBP=sesame2\nADM=sesame3\nSPLUNK=sesame4\nHOST=db")
	newCheckout(t, "compose.yml", project).wantSame(cluster, owner.mustApply(cluster))
}

func TestCommittedExampleReplacesNoSecret(t *testing.T) {
	for _, keys := range []string{"environment: [DB_PASSWORD]", "env_file: public.env"} {
		cluster, files := &Kept{}, []string{"compose.yml", service(keys), "public.env", "DB_PASSWORD=changeme"}
		owner, clone := newCheckout(t, files...), newCheckout(t, files...)
		owner.envFiles, clone.envFiles = []string{"public.env"}, []string{"public.env"}
		owner.mustApply(cluster)

		owner.modified = true
		owner.write("public.env", "DB_PASSWORD=sesame")
		owner.wantValue(cluster, "sesame")
		clone.wantRefusal(cluster, cause.LocalDiffers, "not in Git")
	}
}

func TestCommitRemovesOnlyAPlainVariable(t *testing.T) {
	cluster := &Kept{}
	c := newCheckout(t, "compose.yml", service("environment: [DB_PASSWORD]"), "public.env", "DB_PASSWORD=sesame\nTAG=2")
	c.envFiles = []string{"public.env"}
	c.wantValue(cluster, "app:2")

	c.write("public.env", "")
	for range 2 {
		c.wantValue(cluster, "app:1")
		c.wantValue(cluster, "sesame")
	}
}

func TestNewVariableComesFromAHolder(t *testing.T) {
	cluster, next := &Kept{}, service("environment: [DB_PASSWORD, API_KEY]")
	owner := newCheckout(t, "compose.yml", service("environment: [DB_PASSWORD]"), ".env", "DB_PASSWORD=sesame1\nTAG=2")
	owner.mustApply(cluster)
	newCheckout(t, "compose.yml", next, ".env", "API_KEY=dev").wantRefusal(cluster, cause.LocalDiffers, "API_KEY")

	public := &Kept{}
	newCheckout(t, "compose.yml", service("")).mustApply(public)
	newCheckout(t, "compose.yml", next, ".env", "API_KEY=dev").wantRefusal(public, cause.LocalDiffers, "API_KEY")

}

func TestOneReleaseEarnsNoTrust(t *testing.T) {
	cluster, project := &Kept{}, service("environment: [TZ, DB_NAME, JWT_SECRET]")
	owner, colleague := newCheckout(t, "compose.yml", project), newCheckout(t, "compose.yml", project)
	owner.shell, colleague.shell = []string{"TZ=CET"}, []string{"TZ=CET", "TAG=2"}
	owner.mustApply(cluster)
	colleague.wantValue(cluster, "app:2")

	colleague.shell = []string{"DB_NAME=dev", "JWT_SECRET=dev"}
	colleague.wantRefusal(cluster, cause.LocalDiffers, "the shell (DB_NAME, JWT_SECRET)")
	owner.shell = []string{"DB_NAME=live"}
	owner.wantValue(cluster, "live")
}

func TestStaleFileDoesNotUndoAPipelinesRelease(t *testing.T) {
	cluster := &Kept{}
	owner, pipeline := newCheckout(t, "compose.yml", service("")), newCheckout(t, "compose.yml", service(""))
	owner.shell = []string{"TAG=1"}
	owner.mustApply(cluster)
	owner.shell = nil
	owner.write(".env", "TAG=2")
	owner.wantValue(cluster, "app:2")

	pipeline.pipeline, pipeline.shell = true, []string{"TAG=3"}
	pipeline.wantValue(cluster, "app:3")
	owner.wantRefusal(cluster, cause.LocalDiffers, ".env (TAG)")
}

func TestPipelinePassesAHiddenParameter(t *testing.T) {
	project := service("env_file: public.env\n    environment: {DB_PASSWORD: $PG}")
	cluster := &Kept{}
	run := func(shell ...string) *checkout {
		c := newCheckout(t, "compose.yml", project, "public.env", "RELEASE=${BUILD}")
		c.pipeline, c.shell = true, shell
		return c
	}

	run("BUILD=first", "PG=sesame").mustApply(cluster)
	run("BUILD=second").wantValue(cluster, "second")
	run("PG=test").wantRefusal(cluster, cause.LocalDiffers, "PG")
}

func TestColleaguesShellIsNoEdit(t *testing.T) {
	// The value of DB_HOST is also the name of an image.
	project := service("environment: ['DB_HOST=${DB_HOST:-db}', DB_PASSWORD, API_KEY]") + "  cache: {image: redis}"
	for from, prepare := range map[string]func(owner *checkout){
		"a file":    func(owner *checkout) { owner.write(".env", "DB_PASSWORD=sesame\nDB_HOST=live") },
		"the shell": func(owner *checkout) { owner.shell = []string{"DB_HOST=live"} },
		"a default": func(*checkout) {},
	} {
		t.Run(from, func(t *testing.T) {
			cluster := &Kept{}
			owner, colleague := newCheckout(t, "compose.yml", project), newCheckout(t, "compose.yml", project)
			owner.write(".env", "DB_PASSWORD=sesame")
			prepare(owner)
			owner.mustApply(cluster)

			for _, exported := range []string{"DB_HOST=redis", "API_KEY=dev", "COMPOSE_PROFILES=dev"} {
				name, _, _ := strings.Cut(exported, "=")
				colleague.shell = []string{exported}
				colleague.wantRefusal(cluster, cause.LocalDiffers, "the shell ("+name+")")
			}
			colleague.shell = []string{"TAG=2"}
			colleague.wantValue(cluster, "app:2")

			owner.shell = []string{"DB_HOST=moved"}
			owner.wantValue(cluster, "moved")

			pipeline := newCheckout(t, "compose.yml", project)
			pipeline.pipeline, pipeline.shell = true, []string{"DB_HOST=passed"}
			pipeline.wantValue(cluster, "passed")
		})
	}
}

func TestRecordTellsWhichAbsentVariablesASettingShows(t *testing.T) {
	project := "x-env: &env {A: '${SHARED:-}'}\n" + service("environment: {<<: *env, HOST: '${HOST:-a}', B: $HOOK}\n"+
		"    hostname: ${HOST:-a}")
	cluster := &Kept{}
	newCheckout(t, "compose.yml", project).mustApply(cluster)

	for name, want := range map[string]bool{"TAG": true, "HOST": true, "SHARED": false, "HOOK": false} {
		if got := cluster.Find(state.InputVariable, name).InSetting; got != want {
			t.Errorf("%s: InSetting is %t", name, got)
		}
	}
}

func TestMountedFileFollowsItsHolder(t *testing.T) {
	file := func(digest string) []api.Input {
		in := state.Input{Kind: state.InputFile, Name: "settings.php", Local: true, Digest: digest}
		return []api.Input{{Input: in}}
	}
	cluster, owner := &Kept{}, Checkout{Author: "owner"}
	if err := errors.Join(cluster.Merge(file("1"), owner, true), cluster.Merge(file("2"), owner, true)); err != nil {
		t.Fatal(err)
	}
	if err := cluster.Merge(file("3"), Checkout{}, true); !strings.Contains(fmt.Sprint(err), "settings.php") {
		t.Errorf("got %v", err)
	}

	run := func(dir string) Checkout { return Checkout{Project: state.Project{Path: dir}, IsPipeline: true} }
	if err := cluster.Merge(file("3"), run("a"), true); !strings.Contains(fmt.Sprint(err), "settings.php") {
		t.Errorf("a pipeline replaces the owner's file: got %v", err)
	}
	built := &Kept{}
	if err := errors.Join(built.Merge(file("1"), run("a"), true), built.Merge(file("2"), run("b"), true)); err != nil {
		t.Errorf("a pipeline's build: %v", err)
	}
}

func TestOverrideIsHiddenUnlessASettingNeedsIt(t *testing.T) {
	project := service("environment: ['OTHER=$HOOK', 'URL=https://${HOOK}/a']")
	cluster, owner := &Kept{}, newCheckout(t, "compose.yml", project, ".env", "HOOK=changeme\nTAG=1")
	owner.mustApply(cluster)

	cluster.Find(state.InputVariable, "HOOK").Override = new("sesame")
	cluster.Find(state.InputVariable, "TAG").Override = new("2")
	for _, in := range cluster.Masked() {
		if in.Name == "HOOK" && !api.HasReference(*in.Override) {
			t.Errorf("a client is shown %q", *in.Override)
		}
	}

	for _, c := range []*checkout{owner, newCheckout(t, "compose.yml", project)} {
		c.wantValue(cluster, "app:2")
		c.wantValue(cluster, "sesame")
		if job := c.mustApply(cluster).Job; strings.Contains(job, "changeme") {
			t.Errorf("the job has the replaced value:\n%s", job)
		}
	}
}

func TestForgottenExportIsNoEdit(t *testing.T) {
	cluster := &Kept{}
	owner := newCheckout(t, "compose.yml", service("environment: [DB_PASSWORD]"), ".env", "DB_PASSWORD=dev")
	owner.shell = []string{"DB_PASSWORD=sesame"}
	owner.mustApply(cluster)

	owner.shell = nil
	owner.wantRefusal(cluster, cause.LocalDiffers, "DB_PASSWORD")
}

func TestUnusedSecretStaysKept(t *testing.T) {
	cluster, uses := &Kept{}, service("environment: ['KEY=${API_KEY:-dev}']")
	want := newCheckout(t, "compose.yml", uses, ".env", "API_KEY=sesame").mustApply(cluster)

	clone := newCheckout(t, "compose.yml", service(""))
	clone.allow.Removals = true
	clone.mustApply(cluster)
	clone.write("compose.yml", uses)
	clone.wantSame(cluster, want)
}

func TestMissingOverrideFile(t *testing.T) {
	const override = "services: {web: {user: app}}"
	cluster := &Kept{}
	owner := newCheckout(t, "compose.yml", service(""), "override.yml", override, "public.yml", override)
	owner.mustApply(cluster)

	clone := newCheckout(t, "compose.yml", service(""), "public.yml", override)
	clone.allow.Removals = true
	clone.wantRefusal(cluster, cause.InputMissing, "override.yml")

	for _, name := range []string{"override.yml", "public.yml"} {
		if err := os.Remove(filepath.Join(owner.dir, name)); err != nil {
			t.Fatal(err)
		}
		owner.allow.Removals = false
		owner.wantRefusal(cluster, cause.InputMissing, name)
		owner.allow.Removals = true
		owner.mustApply(cluster)
	}
}

func TestIncludedProjects(t *testing.T) {
	const part = "services: {%s: {image: app, environment: {A: '${DB_PASSWORD:-dev}'}}}"
	files := []string{
		"compose.yml", "include: [a/compose.yml]", "a/compose.yml", fmt.Sprintf(part, "a"),
		"b/compose.yml", fmt.Sprintf(part, "b"),
	}
	cluster, owner, clone := &Kept{}, newCheckout(t, files...), newCheckout(t, files...)
	owner.write("a/.env", "DB_PASSWORD=sesame1", "b/.env", "DB_PASSWORD=sesame2")
	clone.wantSame(cluster, owner.mustApply(cluster))

	owner.write("a/.env", "DB_PASSWORD=sesame3")
	owner.wantValue(cluster, "sesame3")

	// One name cannot keep two values.
	for _, c := range []*checkout{owner, clone} {
		c.write("compose.yml", "include: [a/compose.yml, b/compose.yml]")
	}
	owner.mustApply(cluster)
	if _, err := clone.apply(cluster); !strings.Contains(fmt.Sprint(err), "had different values") {
		t.Errorf("got %v", err)
	}
}

func TestKeptSecretIsNotSplit(t *testing.T) {
	for command, isRefused := range map[string]bool{"run $TOKEN_FLAGS": true, "[run, $TOKEN_FLAGS]": false} {
		cluster, project := &Kept{}, service("command: "+command)
		newCheckout(t, "compose.yml", project, ".env", "TOKEN_FLAGS='--token sesame'").mustApply(cluster)

		_, err := newCheckout(t, "compose.yml", project).apply(cluster)
		if (err != nil) != isRefused || (isRefused && !strings.Contains(err.Error(), "as a list")) {
			t.Errorf("%s: got %v", command, err)
		}
	}
}

func TestBuildGetsNoKeptSecret(t *testing.T) {
	cluster, project := &Kept{}, service("build: {args: {NPM_TOKEN: $NPM_TOKEN}}")
	owner := newCheckout(t, "compose.yml", project, ".env", "NPM_TOKEN=sesame")
	owner.mustApply(cluster)

	dir := t.TempDir()
	files := []compose.Source{{Name: "compose.yml", Text: []byte("name: shop\n" + project)}}
	r, err := compose.Convert(t.Context(), compose.Input{Files: files, Dir: dir, Apply: true, Kept: cluster.Masked()})
	if err != nil || r.Builds[0].Kept != "NPM_TOKEN" {
		t.Errorf("got %v and %+v", err, r)
	}
}

func TestReferenceOfAnotherProjectIsNotResolved(t *testing.T) {
	secret := []api.Input{{Items: map[string]string{"A": "sesame"}}}
	own, other := &Kept{inputs: secret, key: []byte("own")}, &Kept{inputs: secret, key: []byte("other")}

	request := &api.ProjectValues{Values: map[string]map[string]string{"new": other.Masked()[0].Items}}
	if e, ok := errors.AsType[*api.Error](own.Resolve(request)); !ok || e.Cause != cause.IndexMismatch {
		t.Errorf("got %v and %v", e, request.Values)
	}
}
