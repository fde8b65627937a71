package arch

import (
	"slices"
	"strings"
	"testing"
)

func topFolder(path string) string {
	top, _, _ := strings.Cut(path, "/")
	return top
}

// TestImports checks that a folder imports only the folders below it in the table of ARCHITECTURE.md. The last one is
// internal, which therefore imports nothing else of Drover. Tests and their helpers are exempt.
func TestImports(t *testing.T) {
	folders := listedFolders(t)
	if slices.Index(folders, "internal") != len(folders)-1 || len(folders) == 0 {
		t.Fatalf("ARCHITECTURE.md lists %q, want internal last", folders)
	}
	row := func(path string) int { return slices.Index(folders, topFolder(path)) }
	forTests := func(path string) bool {
		return isTestHelper(path) || path == "agent/agenttest" || topFolder(path) == "e2e"
	}

	for _, p := range list(t) {
		path := strings.TrimPrefix(p.ImportPath, module+"/")
		if forTests(path) {
			continue
		}

		for _, to := range ours(p.Imports) {
			switch {
			case row(to) < row(path):
				t.Errorf("%s imports %s, which is above it in ARCHITECTURE.md; let the agent pass in what it needs",
					path, to)
			case forTests(to) && topFolder(path) != "examples":
				t.Errorf("%s imports %s, which is only for tests", path, to)
			}
		}
	}
}

// TestPackagesStayApart checks the dependencies that the order of the folders would allow, also the indirect ones.
func TestPackagesStayApart(t *testing.T) {
	deps := map[string][]string{}
	for _, p := range list(t) {
		path := strings.TrimPrefix(p.ImportPath, module+"/")
		for _, to := range p.Deps {
			deps[path] = append(deps[path], strings.Replace(to, module, ".", 1))
		}
	}

	for _, rule := range []struct{ packages, avoid, why string }{
		{
			`auth/trust metrics/usage network/nft runtime/containerd/embedded runtime/watchdog
			volumes volumes/csi volumes/pool volumes/shares/sharemount examples/hello examples/mkimage`,
			"./state", "pass it the values that it needs",
		},
		{"sched", "./api ./runtime ./network ./volumes", "import only the packages that decide"},
		{"agent/node", "./agent/server", "the roles talk through the node protocol"},
		{"agent/server", "./agent/node", "the roles talk through the node protocol"},
		{"cmd/drover/internal/early", "./state net os/exec path/filepath regexp", "Go initializes that too late"},
	} {
		for path := range strings.FieldsSeq(rule.packages) {
			if deps[path] == nil {
				t.Errorf("package %s does not exist", path)
			}
			for to := range strings.FieldsSeq(rule.avoid) {
				if slices.Contains(deps[path], to) {
					t.Errorf("%s depends on %s; %s", path, to, rule.why)
				}
			}
		}
	}
}
