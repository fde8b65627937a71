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

// allowedImports lists what each package may import, besides the shared packages below internal.
var allowedImports = map[string][]string{
	"state":     {},
	"gossip":    {},
	"jobspecs":  {"state"},
	"sched":     {"state", "sched/csivolumes", "sched/autoscale"},
	"runtime":   {"state"},
	"identity":  {"state"},
	"checks":    {"state"},
	"consensus": {},
	"api":       {"state"},

	"sched/autoscale":  {"state"},
	"sched/csivolumes": {"state"},

	"jobspecs/compose": {"jobspecs", "state"},
	"jobspecs/apart":   {"jobspecs", "jobspecs/compose", "state"},

	"api/acl":    {"api", "state"},
	"api/server": {"api", "api/acl", "identity", "state"},
	"api/nomad":  {"api", "state"},
	"api/consul": {"api", "state"},

	"runtime/containerd": {"runtime", "runtime/containerd/exitnote", "runtime/containerd/companion", "state"},
	"runtime/exec":       {"runtime", "state"},
	"runtime/artifacts":  {"runtime", "state"},
	"runtime/fake":       {"runtime", "state"},
	"runtime/watchdog":   {},

	"runtime/containerd/embedded":  {"runtime/containerd/exitnote", "runtime/containerd/companion"},
	"runtime/containerd/exitnote":  {},
	"runtime/containerd/companion": {"runtime/containerd"}, // only internal/shim

	"csi":         {},
	"csi/manager": {"csi", "runtime", "state"},

	"trust":      {},
	"trust/acme": {},
	"volumes":    {},

	"volumes/pool": {},

	"volumes/sharemount": {},

	"usage": {},
	"ui":    {},
	"dist":  {},

	"network":       {"network/nft", "state"},
	"network/nft":   {},
	"network/edge":  {"network", "network/proxy", "state"}, // of network, only its internal packages
	"network/proxy": {"state"},

	"agent/config": {"runtime", "runtime/containerd", "state"},

	"agent/alerts":  {"api", "state", "trust"},
	"agent/audit":   {"api", "state"},
	"agent/metrics": {"api", "api/server", "runtime", "state"},
	"agent/peers":   {"api"},

	"agent/server": {
		"agent/audit", "agent/config", "agent/metrics", "agent/peers", "state", "gossip", "sched", "consensus", "api",
		"api/acl", "api/server", "trust", "trust/acme", "sched/autoscale", "sched/csivolumes", "csi",
	},
	"agent/node": {
		"agent/config", "agent/metrics", "agent/peers", "state", "runtime", "runtime/containerd", "runtime/exec",
		"runtime/artifacts", "checks", "api", "volumes", "volumes/pool", "network", "network/edge", "network/proxy",
		"csi", "csi/manager",
		"api/server", "usage", "runtime/watchdog", "volumes/sharemount", "runtime/containerd/companion",
	},
	"agent": {
		"agent/alerts", "agent/config", "agent/metrics", "agent/peers", "agent/server", "agent/node", "state", "gossip",
		"jobspecs", "sched", "internal/health/preflight",
		"jobspecs/apart", "runtime",
		"runtime/containerd", "runtime/exec", "consensus", "api", "api/server", "api/nomad", "network/edge",
		"network/proxy", "trust", "ui", "csi", "api/acl", "api/consul",
	},
	"agent/agenttest": {
		"agent", "agent/config", "agent/metrics", "state", "gossip", "jobspecs", "sched", "runtime", "runtime/fake",
		"consensus", "api", "api/acl", "usage",
		"api/server", "internal/testing/simnet", "trust", "e2e/model/soak", "e2e/model/soak/workload",
		"network/edge", "network/proxy",
		"csi", "e2e/csiplugin", "e2e/model/soak/jobgen", "internal/testing/alertsink",
	},
	"cmd/drover": {
		"agent", "agent/config", "api", "api/acl", "jobspecs", "jobspecs/compose", "jobspecs/apart",
		"state", "runtime", "runtime/containerd", "runtime/watchdog",
		"runtime/containerd/embedded", "internal/health/preflight", "volumes", "volumes/pool", "volumes/sharemount",
		"runtime/exec", "runtime/fake", "runtime/artifacts", "network/edge", "trust", "dist",
		"runtime/containerd/companion", "internal/testing/alertsink", "ui",
	},

	"internal/health/preflight": {"agent/config", "api", "network/nft", "runtime", "state", "volumes/pool"},

	"examples/hello":   {},
	"examples/mkimage": {"internal/testing/image"},
}

// testImports may be imported by the tests of every package.
var testImports = []string{"runtime/fake", "e2e/csiplugin", "runtime/containerd/embedded", "state",
	"agent/agenttest", "network/proxy", "jobspecs", "jobspecs/compose", "runtime", "trust",
	"agent", "jobspecs/apart"} // for a TestMain that serves as the job parser of its agents

// isTestHelper reports whether a package is only for tests, unless allowedImports lists it.
func isTestHelper(path string) bool {
	return strings.HasPrefix(path, "internal/testing/")
}

type pkg struct {
	ImportPath                         string
	Imports, TestImports, XTestImports []string
	Deps                               []string // direct and indirect imports
}

func list(t *testing.T) []pkg {
	t.Helper()
	cmd := exec.Command("go", "list", "-json=ImportPath,Imports,TestImports,XTestImports,Deps", "./...")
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

// owner returns the package that path belongs to: for "a/internal/b" it is "a", and otherwise path itself.
func owner(path string) string {
	parent, _, _ := strings.Cut(path, "/internal/")
	return parent
}

// TestImports checks every import against allowedImports. A package below a/internal may import what a may import.
func TestImports(t *testing.T) {
	for _, p := range list(t) {
		path := strings.TrimPrefix(p.ImportPath, module+"/")
		if path == "e2e" || strings.HasPrefix(path, "e2e/") || isTestHelper(path) {
			continue
		}
		allowed, ok := allowedImports[owner(path)]
		if isShared(path) {
			allowed = []string{"state"}
		} else if !ok {
			t.Errorf("%s: unknown package; add it to allowedImports", path)
			continue
		}

		permitted := func(to string) bool {
			return isShared(to) || owner(to) == owner(path) || slices.Contains(allowed, owner(to))
		}
		for _, to := range ours(p.Imports) {
			if !permitted(to) {
				t.Errorf("%s imports %s, which allowedImports does not permit", path, to)
			}
		}
		for _, to := range ours(slices.Concat(p.TestImports, p.XTestImports)) {
			if !permitted(to) && !isTestHelper(to) && !slices.Contains(testImports, owner(to)) {
				t.Errorf("the tests of %s import %s, which allowedImports does not permit", path, to)
			}
		}
	}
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
	exempt := []string{"daemon", "cluster", "operator", "manifest", "migrate"}
	forbidden := []string{module + "/agent", module + "/agent/config", "github.com/containerd/containerd/v2/client"}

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
	allowed := strings.Fields(`README.md ARCHITECTURE.md CHANGELOG.md CONTRIBUTING.md SECURITY.md LICENSE Makefile
		go.mod go.sum
		cmd agent checks consensus csi gossip identity network sched runtime jobspecs state trust volumes ui api internal e2e examples
		docs dist usage bin .git .gitignore .gitattributes .golangci.yml .editorconfig .ci .github`)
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
	for _, system := range []string{"darwin", "windows"} {
		cmd := exec.Command("go", "list", "-e", "-deps", "./cmd/drover")
		cmd.Dir, cmd.Env = root(t), append(os.Environ(), "GOOS="+system)
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("list packages for %s: %v", system, err)
		}

		for _, path := range ours(strings.Fields(string(out))) {
			top, _, _ := strings.Cut(path, "/")
			if slices.Contains([]string{"agent", "runtime", "network", "volumes"}, top) && path != "agent/config" {
				t.Errorf("the client for %s depends on %s; import it only in _linux.go files", system, path)
			}
		}
	}
}
