package dist

import (
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/tier"
)

// writeFiles writes files below dir. A file with empty content is removed instead.
func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		err := os.MkdirAll(filepath.Dir(path), 0o755)
		if text == "" {
			err = errors.Join(err, os.Remove(path))
		} else {
			err = errors.Join(err, os.WriteFile(path, []byte(text), 0o644))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// usesInternalType returns the files of a function whose signature has a type from the package in dir.
func usesInternalType(dir, result string) map[string]string {
	return map[string]string{
		dir + "/y.go": "package y\ntype T int\n",
		"user/a.go": "package user\nimport \"github.com/drover-io/drover/" + dir + "\"\n" +
			"func F(string, []y.T) (*y.T, " + result + ") { return nil, 0 }\n",
	}
}

// releasedModule creates a small Git repository with one commit, this module's go.mod and the script under test.
func releasedModule(t *testing.T) string {
	t.Helper()
	need.Program(t, "git")
	files := map[string]string{
		"state/state.go":  "package state\nconst MaxLevel = 3\nconst Port = 1\nfunc Open() {}\n",
		"cmdline/a.go":    "package cmdline\nfunc A() {}\n",
		"cmd/drover/a.go": "package main\nfunc A() {}\nfunc main() {}\n",
		"e2e/a.go":        "package e2e\nfunc A() {}\n",
		"e2e/lab/a.go":    "package lab\nfunc A() {}\n",
		"internal/x/a.go": "package x\nfunc A() {}\n",
	}
	maps.Copy(files, usesInternalType("internal/y", "int"))
	for _, name := range []string{"go.mod", "go.sum", "dist/apidiff.sh", "internal/testing/typecheck/main.go",
		"internal/testing/typecheck/load.go"} {
		text, err := os.ReadFile(filepath.Join("..", name))
		if err != nil {
			t.Fatal(err)
		}
		files[name] = string(text)
	}
	dir := t.TempDir()
	writeFiles(t, dir, files)
	git := exec.Command("sh", "-c", "git init -q && git add . && git commit -qm release")
	git.Dir = dir
	git.Env = []string{"PATH=" + os.Getenv("PATH"),
		"GIT_AUTHOR_NAME=a", "GIT_AUTHOR_EMAIL=a@example.com", "GIT_AUTHOR_DATE=2020-01-01T00:00:00Z",
		"GIT_COMMITTER_NAME=a", "GIT_COMMITTER_EMAIL=a@example.com", "GIT_COMMITTER_DATE=2020-01-01T00:00:00Z"}
	if out, err := git.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return dir
}

func TestAPIDiff(t *testing.T) {
	tier.Slow(t, "builds apidiff")
	state := func(text string) map[string]string {
		return map[string]string{"state/state.go": "package state\n" + text}
	}
	for _, tc := range []struct {
		name, base string
		change     map[string]string
		code       int
		want       string
	}{
		{"higher level and new name", "HEAD", state("const MaxLevel, Port, New = 10, 1, 2\nfunc Open() {}"), 0, ""},
		{"changes outside the API", "HEAD", map[string]string{"cmd/drover/a.go": "package main\nfunc main() {}",
			"e2e/a.go": "package e2e", "e2e/lab/a.go": "", "internal/x/a.go": "package x"}, 0, ""},
		{"moved internal type", "HEAD", usesInternalType("internal/subject/y", "int"), 0, ""},
		{"moved type and other result", "HEAD", usesInternalType("internal/subject/y", "uint"), 1, "user.F: changed"},
		{"lower level", "HEAD", state("const MaxLevel, Port = 2, 1\nfunc Open() {}"), 1, "MaxLevel: value changed"},
		{"other constant", "HEAD", state("const MaxLevel, Port = 3, 2\nfunc Open() {}"), 1, "Port: value changed"},
		{"removed function", "HEAD", state("const MaxLevel, Port = 3, 1"), 1, "./state.Open: removed"},
		{"removed package", "HEAD", map[string]string{"cmdline/a.go": ""}, 1, "/cmdline: removed"},
		{"does not compile", "HEAD", state("var X = missing"), 2, "undefined: missing"},
		{"release not in the clone", "", nil, 2, "git fetch --unshallow"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := releasedModule(t)
			writeFiles(t, dir, tc.change)
			cmd := exec.Command("bash", filepath.Join(dir, "dist/apidiff.sh"), tc.base)
			out, err := cmd.CombinedOutput()
			if cmd.ProcessState.ExitCode() != tc.code || !strings.Contains(string(out), tc.want) {
				t.Errorf("got %v, want exit code %d and %q in:\n%s", err, tc.code, tc.want, out)
			}
		})
	}
}
