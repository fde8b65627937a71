package compose

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/drover-io/drover/jobspecs"
)

var rewrite = flag.Bool("rewrite", false, "update the expected job files and notes")

// projectIn reads the Compose files of a directory.
func projectIn(t *testing.T, dir string) Input {
	t.Helper()
	in := Input{Dir: dir, JobDir: dir, DefaultCaps: []string{"chown", "kill"}}
	for _, name := range []string{"compose.yml", "compose.override.yml"} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err == nil {
			in.Files = append(in.Files, Source{Name: name, Text: text})
		}
	}
	return in
}

// notesText returns the notes of a conversion as a user sees them.
func notesText(r *Result) string {
	var b strings.Builder
	for _, n := range r.Notes {
		fmt.Fprintf(&b, "%s: %s\n", n.At, n.Text)
		for _, run := range n.Run {
			fmt.Fprintf(&b, "  $ %s\n", run)
		}
	}
	return b.String() + string(r.Agent)
}

// TestProjects converts typical applications (a web shop, a queue with workers, monitoring, a wiki and a media server)
// and checks that their job files are valid.
func TestProjects(t *testing.T) {
	dirs, err := filepath.Glob("testdata/*/compose.yml")
	if err != nil || len(dirs) < 5 {
		t.Fatalf("%d projects, %v", len(dirs), err)
	}
	for _, file := range dirs {
		dir := filepath.Dir(file)
		t.Run(filepath.Base(dir), func(t *testing.T) {
			r, err := Convert(t.Context(), projectIn(t, dir))
			if err != nil {
				t.Fatal(err)
			}
			golden(t, filepath.Join(dir, "job.nomad.hcl"), string(r.Job))
			golden(t, filepath.Join(dir, "notes.txt"), notesText(r))
			requireValid(t, dir, r)
		})
	}
}

func requireValid(t *testing.T, dir string, r *Result) {
	t.Helper()
	in := jobspecs.Inputs{BaseDir: dir, Strict: true}
	for name, value := range r.Vars {
		in.Vars = append(in.Vars, name+"="+value)
	}
	_, diags := jobspecs.Parse(jobspecs.Source{Name: "job.nomad.hcl", Data: r.Job}, in)
	for _, d := range diags {
		if d.Severity == jobspecs.Error {
			t.Error(d)
		}
	}
}

func golden(t *testing.T, path, got string) {
	t.Helper()
	if *rewrite {
		if err := os.WriteFile(path, []byte(got), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s (-want +got; run with -rewrite to accept)\n%s", path, diff)
	}
}

// TestOneGroup checks that services in one group resolve each other by name and start in dependency order.
func TestOneGroup(t *testing.T) {
	in := projectIn(t, "testdata/shop")
	in.OneGroup = true
	r, err := Convert(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "testdata/shop/one-group.nomad.hcl", string(r.Job))
	requireValid(t, in.Dir, r)
}

// TestBadInput checks that each invalid file gets one error with its position and a suggested fix.
func TestBadInput(t *testing.T) {
	const web = "services:\n  web:\n    image: nginx\n"
	for text, want := range map[string]string{
		"":       "c.yml: the file is empty",
		"  \n\n": "c.yml: the file is empty",
		"hello":  "c.yml: top-level object must be a mapping",
		"\x00\x01\xff": "c.yml: line 1, column 1: the text has a NUL byte, so it is binary or UTF-16 " +
			"without a byte order mark; save the file as UTF-8",
		"services: {}\n":       "c.yml: no services are defined",
		"job \"web\" {\n}\n":   "c.yml: this is already a job file; run it: drover job run c.yml",
		"FROM golang\nRUN x\n": "c.yml: this is a Dockerfile, not a Compose file",

		"apiVersion: apps/v1\nkind: Deployment\n": "c.yml: this is a Kubernetes manifest, not a Compose file",
		"services:\n\tweb:\n\t\timage: nginx\n": "c.yml:2: the line is indented with a tab; YAML allows only " +
			"spaces",
		"services:\n  web:\n   image: x\n  b: *x\n": "c.yml:4: unknown anchor 'x' referenced",

		"name:\u00a0shop\n" + web: "c.yml:1: the line has a no-break space; replace it with a space",

		web + "    prots: [\"80:80\"]\n": `c.yml:4: unknown key "prots" in services.web; did you mean "ports"?`,
		web + "    team: " +
			"a\n": `c.yml:4: unknown key "team" in services.web; custom keys must start with x-`,
		web + "volume: {}\n":             `c.yml:4: unknown key "volume"; did you mean "volumes"?`,
		web + "    ports: [80:x]\n":      "c.yml: invalid containerPort: x",
		web + "    mem_limit: lots\n":    "c.yml: 'services[web].mem_limit' invalid size: 'lots'",
		web + "    mem_limit: -1\n":      "c.yml: services.web.mem_limit: invalid value -1: must not be negative",
		web + "    depends_on: [db]\n":   `c.yml: service "web" depends on undefined service "db"`,
		web + "    volumes: [data:/x]\n": `c.yml: service "web" refers to undefined volume data`,
		web + "    configs: [{source: a, target: true}]\n": "c.yml: services.web.configs.[0]: unexpected type bool " +
			"for target",
		web + "    profiles: [debug]\n": "c.yml: all services belong to profiles; enable one, such as --profile debug",
		web + "    user: ${WHO:?say who}\n": "c.yml: error while interpolating services.web.user: required variable " +
			"WHO is missing a value: say who",
		web + "    env_file: .env\n": "c.yml: env_file .env does not exist; create it; it may be empty",
		"services:\n  web: {}\n":     `c.yml: service "web" has neither an image nor a build context specified`,
	} {
		in := Input{Files: []Source{{Name: "c.yml", Text: []byte(text)}}, Dir: t.TempDir(), JobDir: "."}
		_, err := Convert(t.Context(), in)
		if err == nil || err.Error() != want {
			t.Errorf("%q:\n got %v\nwant %s", text, err, want)
		}
	}
}

// TestHugeFile checks that exponentially nested aliases are rejected before they exhaust memory.
func TestHugeFile(t *testing.T) {
	text := "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n"
	for i := 1; i < 12; i++ {
		text += fmt.Sprintf("a%d: &a%d [x%s]\n", i, i, strings.Repeat(fmt.Sprintf(", *a%d", i-1), 10))
	}
	text += "services: {web: {image: x}}\n"
	in := Input{Files: []Source{{Name: "c.yml", Text: []byte(text)}}, Dir: t.TempDir()}
	if _, err := Convert(t.Context(), in); err == nil || !strings.Contains(err.Error(), "excessive aliasing") {
		t.Errorf("got %v", err)
	}
}

// TestGlobalServices checks that Swarm's global mode becomes a system job.
func TestGlobalServices(t *testing.T) {
	const text = "services:\n  a:\n    image: x\n    deploy: {mode: global, restart_policy: {condition: none}, " +
		"update_config: {parallelism: 2, delay: 5s}}\n"
	in := Input{Files: []Source{{Name: "c.yml", Text: []byte(text)}}, Dir: t.TempDir()}
	r, err := Convert(t.Context(), in)
	if err != nil || !strings.Contains(string(r.Job), `type = "system"`) {
		t.Fatalf("%v\n%s", err, r.Job)
	}
	requireValid(t, in.Dir, r)
}

// TestMentions checks that a service's name is recognized only where it is used as a host.
func TestMentions(t *testing.T) {
	for _, c := range []struct {
		key, text string
		port      int
		found     bool
	}{
		{"DATABASE_URL", "postgres://shop:x@db:5432/shop", 5432, true},
		{"URL", "http://db/health", 0, true},
		{"BROKERS", "a:9092,db:9092", 9092, true},
		{"DB_HOST", "db", 0, true},
		{"-h", "db", 0, true},
		{"", "$wgDBserver = \"db\";", 0, true},
		{"POSTGRES_DB", "db", 0, false},
		{"PATH", "/var/lib/db", 0, false},
		{"TAG", "mydb:5432", 0, false},
	} {
		if port, found := mentions("db", c.key, c.text); port != c.port || found != c.found {
			t.Errorf("%s = %s: got %d, %t", c.key, c.text, port, found)
		}
	}
}

// FuzzConvert checks that any input yields either an error or syntactically valid HCL.
func FuzzConvert(f *testing.F) {
	for _, name := range []string{"shop", "queue", "monitoring", "wiki", "media", "options"} {
		text, err := os.ReadFile("testdata/" + name + "/compose.yml")
		if err != nil {
			f.Fatal(err)
		}
		f.Add(string(text))
	}
	f.Fuzz(func(t *testing.T, text string) {
		in := Input{Files: []Source{{Name: "c.yml", Text: []byte(text)}}, Dir: "testdata/none", JobDir: "testdata/none"}
		r, err := Convert(t.Context(), in)
		if err != nil {
			return
		}
		if _, diags := hclsyntax.ParseConfig(r.Job, "job", hcl.InitialPos); diags.HasErrors() {
			t.Fatalf("%v\n%s", diags, r.Job)
		}
	})
}

func TestUTF16(t *testing.T) {
	text := "\xff\xfe" + strings.Join(strings.Split(shopWeb, ""), "\x00") + "\x00"
	if _, task := appliedTask(t, map[string]string{"compose.yml": text}); task.Name != "web" {
		t.Errorf("got task %q, want web", task.Name)
	}
}

func TestByteOrderMarksHideNoIncludeInPastedFile(t *testing.T) {
	other := filepath.Join(t.TempDir(), "other.yml")
	if err := os.WriteFile(other, []byte(shopWeb), 0o600); err != nil {
		t.Fatal(err)
	}
	for marks := range 5 {
		file := Source{"compose.yml", []byte(strings.Repeat("\ufeff", marks) + "include: ['" + other + "']\n")}
		if _, err := ConvertStandalone(t.Context(), file, "shop", nil); err == nil {
			t.Errorf("with %d marks, the included file was read", marks)
		}
	}
}

func TestGlobalServiceWithNestedMountsConverts(t *testing.T) {
	job, _ := jobWithKeys(t, "deploy: {mode: global}, volumes: [./data:/a, ./data/b:/b]")
	if got := job.VolumeUses(); len(got) != 2 || got[0].Name == got[1].Name {
		t.Errorf("the job uses %+v, want two volumes", got)
	}
}

func TestPastedFileMountsSiblingDirectory(t *testing.T) {
	file := Source{"compose.yml", []byte(shopWeb + "    volumes: [../data:/data]")}
	r, err := ConvertStandalone(t.Context(), file, "shop", nil)
	if err != nil {
		t.Fatal(err)
	}
	if job := string(r.Job); !strings.Contains(job, `"shop.parent/data"`) || strings.Contains(job, noDir) {
		t.Errorf("want a volume:\n%s", job)
	}
}
