package jobspecs

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var rewrite = flag.Bool("rewrite", false, "update the expected output")

// section is one part of a story file, "-- name --" and the lines after it.
type section struct {
	name string
	body string
}

func readStory(t *testing.T, file string) (head string, sections []section) {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(data)) {
		if name, ok := strings.CutPrefix(strings.TrimSpace(line), "-- "); ok && strings.HasSuffix(name, " --") {
			sections = append(sections, section{name: strings.TrimSuffix(name, " --")})
		} else if len(sections) == 0 {
			head += line
		} else {
			sections[len(sections)-1].body += line
		}
	}
	return head, sections
}

// inputsOf parses a story's "inputs" section, whose lines are: var NAME=VALUE, env NAME=VALUE, lenient, files.
func inputsOf(t *testing.T, lines string, in *Inputs) {
	t.Helper()
	for line := range strings.Lines(lines) {
		word, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch word {
		case "var":
			in.Vars = append(in.Vars, rest)
		case "env":
			in.Env = append(in.Env, rest)
		case "lenient":
			in.Strict = false
		case "files":
			in.BaseDir = "testdata/files"
		default:
			t.Fatalf("unknown input %q", line)
		}
	}
}

// TestStories runs testdata/*.txt. Each holds a job file, its inputs and variable files, and the expected diagnostics
// or job.
func TestStories(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no stories found", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			t.Parallel()
			head, sections := readStory(t, file)
			in := Inputs{Strict: true}
			var src Source
			want := ""
			for _, s := range sections {
				switch {
				case s.name == "want":
					want = s.body
				case s.name == "inputs":
					inputsOf(t, s.body, &in)
				case strings.HasSuffix(s.name, "vars.hcl") || strings.HasSuffix(s.name, "vars.json"):
					in.VarFiles = append(in.VarFiles, Source{Name: s.name, Data: []byte(s.body)})
				default:
					src = Source{Name: s.name, Data: []byte(s.body)}
				}
			}
			got := render(t, src, in)
			if *rewrite {
				rewriteStory(t, file, head, sections, got)
				return
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("unexpected output (-want +got); run with -rewrite to accept it:\n%s", diff)
			}
		})
	}
}

// render parses a job and returns its diagnostics, followed by the job without its default values.
func render(t *testing.T, src Source, in Inputs) string {
	t.Helper()
	j, ds := Parse(src, in)
	if (j == nil) != ds.HasErrors() {
		t.Errorf("the job is %v, but HasErrors() = %v", j, ds.HasErrors())
	}
	var b bytes.Buffer
	if err := ds.WriteTo(&b, false, 100); err != nil {
		t.Fatal(err)
	}
	for _, d := range ds {
		if d.File == "" || d.Line < 1 || d.Column < 1 || d.Message == "" {
			t.Errorf("the diagnostic %+v has no position or no message", d)
		}
	}
	if j == nil {
		return b.String()
	}
	text, err := json.MarshalIndent(j, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	again, ds := ParseJSON(text)
	if diff := cmp.Diff(j, again); diff != "" || len(ds) > 0 {
		t.Errorf("the job changed in a JSON round trip (-before +after): %v\n%s", ds, diff)
	}
	var plain map[string]any
	if err := json.Unmarshal(text, &plain); err != nil {
		t.Fatal(err)
	}
	for _, k := range []string{"Stop", "Version", "SubmitTime", "CreateIndex", "ModifyIndex", "JobModifyIndex"} {
		delete(plain, k)
	}
	dropDefaults(plain)
	text, _ = json.MarshalIndent(plain, "", "  ") // decoded from JSON
	fmt.Fprintf(&b, "%s\n", strings.NewReplacer(`\u003c`, "<", `\u003e`, ">", `\u0026`, "&").Replace(string(text)))
	return b.String()
}

// dropDefaults removes the values that equal those of a minimal job.
func dropDefaults(m map[string]any) {
	j, _ := Parse(Source{Name: "x", Data: []byte("job \"x\" {\ntask \"x\" {\ndriver = \"exec\"\n}\n}")}, Inputs{})
	text, _ := json.Marshal(j) // a job always encodes
	var base map[string]any
	json.Unmarshal(text, &base) // encoded above
	group := base["TaskGroups"].([]any)[0].(map[string]any)
	task := group["Tasks"].([]any)[0].(map[string]any)
	drop := func(m, base map[string]any) {
		for k, v := range base {
			if k != "Name" && k != "ID" && cmp.Equal(m[k], v) {
				delete(m, k)
			}
		}
	}
	drop(m, base)
	groups, _ := m["TaskGroups"].([]any)
	for _, g := range groups {
		g := g.(map[string]any)
		drop(g, group)
		tasks, _ := g["Tasks"].([]any)
		for _, t := range tasks {
			drop(t.(map[string]any), task)
		}
	}
}

func rewriteStory(t *testing.T, file, head string, sections []section, got string) {
	t.Helper()
	var b strings.Builder
	b.WriteString(head)
	for _, s := range sections {
		if s.name != "want" {
			fmt.Fprintf(&b, "-- %s --\n%s", s.name, s.body)
		}
	}
	fmt.Fprintf(&b, "-- want --\n%s", got)
	if err := os.WriteFile(file, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

// TestExamples parses every job file in the examples directory.
func TestExamples(t *testing.T) {
	files, err := filepath.Glob("../examples/*.nomad.hcl")
	if err != nil || len(files) < 4 {
		t.Fatalf("found the examples %v, %v", files, err)
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		j, ds := Parse(Source{Name: file, Data: data}, Inputs{Strict: true})
		plain := strings.HasSuffix(file, "/connect.nomad.hcl") && !ds.HasErrors() // warns that traffic is not encrypted
		if len(ds) > 0 && !plain {
			t.Errorf("%v", ds[0])
		}
		if j != nil && j.Validate() != nil {
			t.Errorf("%s: %v", file, j.Validate())
		}
	}
	first, err := os.ReadFile("../examples/hello.nomad.hcl")
	if err != nil || !bytes.Equal(first, Example()) {
		t.Errorf("examples/hello.nomad.hcl is not what job init writes: %v", err)
	}
}
