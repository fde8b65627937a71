package dist

import (
	"errors"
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

// releasedModule creates a small Git repository with one commit, this module's go.mod and the script under test.
func releasedModule(t *testing.T) string {
	t.Helper()
	need.Program(t, "git")
	files := map[string]string{
		"api/api.go":     "package api\nfunc New() {}\n",
		"state/state.go": "package state\nfunc Open() {}\n",
	}
	for _, name := range []string{"go.mod", "go.sum", "dist/apidiff.sh", "internal/testing/typecheck/main.go",
		"internal/testing/typecheck/load.go", "internal/testing/typecheck/stable.go",
		"internal/testing/typecheck/compare.go"} {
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
	tier.Slow(t, "builds typecheck")
	api := func(text string) map[string]string {
		return map[string]string{"api/api.go": "package api\n" + text}
	}
	for _, tc := range []struct {
		name, base string
		change     map[string]string
		code       int
		want       string
	}{
		{"new name", "HEAD", api("func New() {}\nfunc Dial() {}"), 0, ""},
		{"change outside the API", "HEAD", map[string]string{"state/state.go": ""}, 0, ""},
		{"removed function", "HEAD", api(""), 1, "api.New: removed"},
		{"does not compile", "HEAD", api("var X = missing"), 2, "undefined: missing"},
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
