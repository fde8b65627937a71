package arch

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/drover-io/drover"

// isTestHelper reports whether a package is only for tests.
func isTestHelper(path string) bool {
	return strings.HasPrefix(path, "internal/testing/")
}

type pkg struct {
	ImportPath string
	Imports    []string
	Deps       []string // direct and indirect imports
}

func list(t *testing.T) []pkg {
	t.Helper()
	cmd := exec.Command("go", "list", "-json=ImportPath,Imports,Deps", "./...")
	cmd.Dir = root(t)
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("list packages: %v", err)
	}
	var pkgs []pkg
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p pkg
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return pkgs
		} else if err != nil {
			t.Fatal(err)
		}
		pkgs = append(pkgs, p)
	}
}

func root(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// ours returns the imports from this module, relative to its root.
func ours(imports []string) (paths []string) {
	for _, imported := range imports {
		if path, ok := strings.CutPrefix(imported, module+"/"); ok {
			paths = append(paths, path)
		}
	}
	return paths
}

// TestCommandsDoNotLinkTheAgent checks indirect imports too. The agent and containerd's client multiply the time that
// it takes to link the tests of a package.
func TestCommandsDoNotLinkTheAgent(t *testing.T) {
	exempt := []string{"daemon", "cluster", "operator", "migrate"}
	forbidden := []string{module + "/agent", module + "/config", "github.com/containerd/containerd/v2/client"}

	for _, p := range list(t) {
		name, ok := strings.CutPrefix(p.ImportPath, module+"/cmd/drover/internal/")
		if !ok || slices.Contains(exempt, name) {
			continue
		}
		for _, path := range forbidden {
			if slices.Contains(p.Deps, path) {
				t.Errorf("cmd/drover/internal/%s depends on %s; move that code to package daemon", name, path)
			}
		}
	}
}

func TestRepositoryRoot(t *testing.T) {
	allowed := append(listedFolders(t), strings.Fields(`README.md ARCHITECTURE.md CHANGELOG.md CONTRIBUTING.md
		SECURITY.md LICENSE Makefile go.mod go.sum docs bin
		.git .gitignore .gitattributes .golangci.yml .editorconfig .ci .github`)...)
	entries, err := os.ReadDir(root(t))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if !slices.Contains(allowed, e.Name()) {
			t.Errorf("unexpected %s in the repository root", e.Name())
		}
	}
}

// TestClientsDoNotLinkTheAgent checks the builds for systems that cannot run an agent.
func TestClientsDoNotLinkTheAgent(t *testing.T) {
	folders := strings.Fields("cmd config jobspecs status api state ui dist internal")
	packages := strings.Fields(`health/affected health/preflight
		apply/jobchange apply/git/forge apply/git/gitapply apply/git/gitfetch apply/git/stacksource
		images images/pinning volumes/imagevolume volumes/snaprestore regions nodes/machineid upgrade
		auth auth/hostaccess auth/sso/ruleflags auth/trust`)

	for _, system := range []string{"darwin", "windows"} {
		cmd := exec.Command("go", "list", "-e", "-deps", "./cmd/drover")
		cmd.Dir, cmd.Env = root(t), append(os.Environ(), "GOOS="+system)
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("list packages for %s: %v", system, err)
		}

		for _, path := range ours(strings.Fields(string(out))) {
			if !slices.Contains(folders, topFolder(path)) && !slices.Contains(packages, path) {
				t.Errorf("the client for %s depends on %s; import it only in _linux.go files, or list it here if it "+
					"has no code of the agent", system, path)
			}
		}
	}
}
