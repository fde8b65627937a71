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

// allowedImports lists every package of the module and the packages that it may import.
var allowedImports = map[string][]string{
	"state":     {},
	"gossip":    {},
	"jobspecs":  {"state"},
	"sched":     {"state"},
	"runtime":   {"state", "internal/checkstatus"},
	"checks":    {"state", "internal/checkstatus"},
	"consensus": {"state"},
	"api":       {"state"},

	"jobspecs/compose": {"jobspecs", "state"},
	"jobspecs/apart":   {"jobspecs", "state"},

	"api/acl":    {"api", "state"},
	"api/server": {"api", "api/acl", "internal/inbound", "state"},
	"api/nomad":  {"api", "state"},

	"runtime/containerd": {"runtime", "runtime/containerd/exitnote", "runtime/containerd/companion", "state"},
	"runtime/exec":       {"runtime", "state"},
	"runtime/artifacts":  {"runtime", "state"},
	"runtime/fake":       {"runtime", "state"},

	"runtime/containerd/embedded":  {"runtime/containerd/exitnote", "runtime/containerd/companion"},
	"runtime/containerd/exitnote":  {},
	"runtime/containerd/companion": {},

	"trust":      {},
	"trust/acme": {},
	"volumes":    {},
	"usage":      {},
	"ui":         {},
	"dist":       {},

	"network":       {"network/nft", "state"},
	"network/nft":   {},
	"network/edge":  {"network/proxy", "state"},
	"network/proxy": {"internal/inbound", "state"},

	"agent/config": {"runtime", "runtime/containerd", "state"},

	"agent/alerts":  {"state"},
	"agent/audit":   {"api", "state"},
	"agent/metrics": {"api/server"},
	"agent/peers":   {"api"},

	"agent/server": {
		"agent/audit", "agent/config", "agent/metrics", "agent/peers", "state", "gossip", "sched", "consensus", "api",
		"api/server", "trust", "trust/acme",
	},
	"agent/node": {
		"agent/config", "agent/metrics", "agent/peers", "state", "runtime", "runtime/containerd", "runtime/exec",
		"runtime/artifacts", "checks", "api", "volumes", "network", "network/edge", "network/proxy",
		"api/server", "usage",
	},
	"agent": {
		"agent/alerts", "agent/config", "agent/metrics", "agent/peers", "agent/server", "agent/node", "state", "gossip",
		"jobspecs", "internal/preflight",
		"jobspecs/apart", "runtime",
		"runtime/containerd", "runtime/exec", "consensus", "api", "api/server", "api/nomad", "network/edge",
		"network/proxy", "trust", "ui",
	},
	"agent/agenttest": {
		"agent", "agent/config", "agent/metrics", "state", "gossip", "jobspecs", "sched", "runtime", "runtime/fake",
		"consensus", "api",
		"api/server", "internal/simnet", "trust", "internal/soak", "internal/soak/workload",
	},
	"cmd/drover": {
		"agent", "agent/config", "api", "jobspecs", "jobspecs/compose", "jobspecs/apart",
		"state", "runtime", "runtime/containerd",
		"runtime/containerd/embedded", "internal/preflight",
		"runtime/exec", "runtime/fake", "runtime/artifacts", "network/edge", "trust", "dist",
		"internal/clienttls", "internal/failover",
	},

	"internal/soak":          {"api", "state", "jobspecs", "internal/soak/workload", "trust"},
	"internal/soak/workload": {},
	"internal/preflight":     {"agent/config", "api", "network/nft", "runtime", "state"},
	"internal/checkstatus":   {"state"},
	"internal/clienttls":     {"api", "trust"},
	"internal/failover":      {"api"},
	"internal/inbound":       {"state"},

	"internal/simnet":             {},
	"internal/testing/simtime":    {},
	"internal/procstate":          {},
	"internal/arch":               {},
	"internal/cron":               {},
	"internal/hcltext":            {},
	"internal/testing/image":      {},
	"internal/testing/testreport": {},
	"internal/nearest":            {},
	"internal/testing/ownnet":     {},
	"internal/limit":              {},
	"internal/panics":             {},
	"internal/pause":              {},
	"internal/values":             {},
	"internal/testing/waitfor":    {},
	"internal/rule":               {},
	"internal/testing/story":      {},
	"internal/templates":          {},
	"internal/pinned":             {},
	"internal/thread":             {},
	"internal/redact":             {},
	"internal/termtext":           {},
	"internal/capped":             {},
	"internal/sources":            {},
	"internal/atomicfile":         {},
	"internal/keylock":            {},
	"internal/subprocess":         {},
	"examples/hello":              {},
	"examples/mkimage":            {"internal/testing/image"},
}

// leaves may be imported by every package.
var leaves = []string{
	"internal/procstate", "internal/limit", "internal/panics", "internal/pinned",
	"internal/cron", "internal/hcltext", "internal/nearest", "internal/pause", "internal/rule", "internal/sources",
	"internal/atomicfile", "internal/keylock", "internal/subprocess",
	"internal/capped", "internal/redact", "internal/termtext",
	"internal/templates", "internal/thread", "internal/values",
}

// testImports may be imported by the tests of every package.
var testImports = []string{"internal/simnet", "internal/testing/story", "internal/testing/image",
	"internal/testing/waitfor", "internal/testing/ownnet",
	"internal/testing/simtime", "runtime/fake",
	"runtime/containerd/embedded", "state", "agent/agenttest", "network/proxy"}

type pkg struct {
	ImportPath                         string
	Imports, TestImports, XTestImports []string
}

func list(t *testing.T) []pkg {
	t.Helper()
	cmd := exec.Command("go", "list", "-json=ImportPath,Imports,TestImports,XTestImports", "./...")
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
		if path == "e2e" || strings.HasPrefix(path, "e2e/") {
			continue // end-to-end tests may import everything
		}
		allowed, ok := allowedImports[owner(path)]
		if !ok {
			t.Errorf("%s: unknown package; add it to allowedImports", path)
			continue
		}
		allowed = slices.Concat(leaves, allowed, []string{owner(path)})
		check := func(imports, allowed []string) {
			for _, imported := range imports {
				if to, ours := strings.CutPrefix(imported, module+"/"); ours && !slices.Contains(allowed, owner(to)) {
					t.Errorf("%s imports %s, which allowedImports does not permit", path, to)
				}
			}
		}
		check(p.Imports, allowed)
		check(slices.Concat(p.TestImports, p.XTestImports), slices.Concat(allowed, testImports))
	}
}

func TestRepositoryRoot(t *testing.T) {
	allowed := strings.Fields(`README.md ARCHITECTURE.md CONTRIBUTING.md LICENSE Makefile go.mod go.sum
		cmd agent checks consensus gossip network sched runtime jobspecs state trust volumes ui api internal e2e examples
		docs dist usage bin .git .gitignore .gitattributes .golangci.yml .editorconfig .ci`)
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
