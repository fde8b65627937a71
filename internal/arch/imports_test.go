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
	"sched":     {"state", "sched/csivolumes", "sched/autoscale", "internal/condition"},
	"runtime":   {"state", "internal/checkstatus", "internal/condition"},
	"identity":  {"state"},
	"checks":    {"state", "internal/checkstatus"},
	"consensus": {"state"},
	"api":       {"state"},

	"sched/autoscale":  {"state"},
	"sched/csivolumes": {"state"},

	"jobspecs/compose": {"jobspecs", "state"},
	"jobspecs/apart":   {"jobspecs", "jobspecs/compose", "state"},

	"api/acl": {"api", "state"},
	"api/server": {"api", "api/acl", "identity", "internal/inbound", "internal/traefikfile", "state",
		"internal/condition"},
	"api/nomad":  {"api", "state"},
	"api/consul": {"api", "state"},

	"runtime/containerd": {"runtime", "runtime/containerd/exitnote", "runtime/containerd/companion", "state"},
	"runtime/exec":       {"internal/execinit", "runtime", "state"},
	"runtime/artifacts":  {"runtime", "state", "internal/condition"},
	"runtime/fake":       {"runtime", "state"},
	"runtime/watchdog":   {},

	"runtime/containerd/embedded":  {"runtime/containerd/exitnote", "runtime/containerd/companion"},
	"runtime/containerd/exitnote":  {},
	"runtime/containerd/companion": {},

	"csi":         {},
	"csi/manager": {"csi", "runtime", "state", "internal/condition"},

	"trust":      {},
	"trust/acme": {},
	"volumes":    {},

	"volumes/pool": {"internal/fsfreeze"},

	"volumes/sharemount": {},

	"usage": {},
	"ui":    {},
	"dist":  {},

	"network":       {"network/nft", "state"},
	"network/nft":   {},
	"network/edge":  {"internal/netdiff", "network/proxy", "state"},
	"network/proxy": {"internal/inbound", "internal/netdiff", "state"},

	"agent/config": {"runtime", "runtime/containerd", "state"},

	"agent/alerts":  {"api", "state", "trust", "internal/condition"},
	"agent/audit":   {"api", "state"},
	"agent/metrics": {"api", "api/server", "runtime", "state"},
	"agent/peers":   {"api"},

	"agent/server": {
		"agent/audit", "agent/config", "agent/metrics", "agent/peers", "state", "gossip", "sched", "consensus", "api",
		"api/acl", "api/server", "trust", "trust/acme", "sched/autoscale", "sched/csivolumes", "csi",
		"internal/netdiff", "internal/condition",
	},
	"agent/node": {
		"agent/config", "agent/metrics", "agent/peers", "state", "runtime", "runtime/containerd", "runtime/exec",
		"runtime/artifacts", "checks", "api", "volumes", "volumes/pool", "network", "network/edge", "network/proxy",
		"csi", "csi/manager", "internal/netdiff", "internal/condition",
		"api/server", "usage", "runtime/watchdog", "volumes/sharemount",
	},
	"agent": {
		"agent/alerts", "agent/config", "agent/metrics", "agent/peers", "agent/server", "agent/node", "state", "gossip",
		"jobspecs", "sched", "internal/preflight", "internal/condition",
		"jobspecs/apart", "runtime",
		"runtime/containerd", "runtime/exec", "consensus", "api", "api/server", "api/nomad", "network/edge",
		"network/proxy", "trust", "ui", "csi", "api/acl", "api/consul",
	},
	"agent/agenttest": {
		"agent", "agent/config", "agent/metrics", "state", "gossip", "jobspecs", "sched", "runtime", "runtime/fake",
		"consensus", "api", "api/acl", "usage",
		"api/server", "internal/simnet", "trust", "internal/soak", "internal/soak/workload", "network/proxy",
		"csi", "internal/testing/csiplugin", "internal/soak/jobgen", "internal/testing/alertsink",
	},
	"cmd/drover": {
		"agent", "agent/config", "api", "api/acl", "jobspecs", "jobspecs/compose", "jobspecs/apart",
		"state", "runtime", "runtime/containerd", "runtime/watchdog",
		"runtime/containerd/embedded", "internal/preflight", "volumes", "volumes/pool", "volumes/sharemount",
		"runtime/exec", "runtime/fake", "runtime/artifacts", "network/edge", "trust", "dist",
		"internal/clienttls", "internal/failover", "internal/traefikfile", "internal/execinit",
		"runtime/containerd/companion", "internal/testing/alertsink",
		"internal/fsfreeze",
	},

	"internal/soak": {"api", "state", "jobspecs", "internal/soak/workload", "internal/testing/csiplugin",
		"trust", "internal/soak/jobgen"},
	"internal/soak/jobgen":   {},
	"internal/soak/workload": {},
	"internal/preflight":     {"agent/config", "api", "network/nft", "runtime", "state", "volumes/pool"},
	"internal/checkstatus":   {"state"},
	"internal/condition":     {"state"},
	"internal/machineid":     {},
	"internal/suggest":       {},
	"internal/sentence":      {},
	"internal/clienttls":     {"api", "trust"},
	"internal/failover":      {"api"},
	"internal/inbound":       {"state"},
	"internal/netdiff":       {"state"},
	"internal/traefikfile":   {"state"},

	"internal/testing/alertsink":     {},
	"internal/testing/csiplugin":     {"csi"},
	"internal/testing/csiplugin/cmd": {"internal/testing/csiplugin"},

	"internal/simnet":          {},
	"internal/testing/simtime": {},
	"internal/procstate":       {},
	"internal/proctree":        {},
	"internal/execinit":        {},
	"internal/arch":            {},
	"internal/cron":            {},
	"internal/aclrule":         {},
	"internal/varref":          {},
	"internal/hcltext":         {},
	"internal/testing/image":   {},
	"internal/testing/testrun": {"internal/testing/tier"},
	"internal/testing/tier":    {},
	"internal/testing/need":    {},
	"internal/errs":            {},
	"internal/nearest":         {},
	"internal/nodeattr":        {},
	"internal/testing/ownnet":  {"internal/testing/need"},
	"internal/limit":           {},
	"internal/panics":          {},
	"internal/pause":           {},
	"internal/values":          {},
	"internal/testing/vary":    {},
	"internal/testing/waitfor": {},
	"internal/rule":            {},
	"internal/entrypoint":      {},
	"internal/testing/story":   {},
	"internal/templates":       {},
	"internal/mountsafe":       {},
	"internal/netguard":        {},
	"internal/netshare":        {},
	"internal/ports":           {},
	"internal/pinned":          {},
	"internal/thread":          {},
	"internal/redact":          {},
	"internal/termtext":        {},
	"internal/archive":         {},
	"internal/capped":          {},
	"internal/sources":         {},
	"internal/atomicfile":      {},
	"internal/fsfreeze":        {},
	"internal/jsonsize":        {},
	"internal/memsize":         {},
	"internal/keylock":         {},
	"internal/subprocess":      {},
	"examples/hello":           {},
	"examples/mkimage":         {"internal/testing/image"},
}

// leaves may be imported by every package.
var leaves = []string{
	"internal/aclrule", "internal/varref",
	"internal/procstate", "internal/proctree", "internal/limit", "internal/panics", "internal/pinned",
	"internal/errs", "internal/nodeattr", "internal/ports", "internal/suggest", "internal/sentence",
	"internal/netguard", "internal/memsize",
	"internal/cron", "internal/hcltext", "internal/nearest", "internal/pause", "internal/rule", "internal/sources",
	"internal/atomicfile", "internal/keylock", "internal/subprocess", "internal/entrypoint", "internal/machineid",
	"internal/capped", "internal/mountsafe", "internal/netshare", "internal/redact", "internal/termtext",
	"internal/templates", "internal/thread", "internal/values", "internal/archive", "internal/jsonsize",
}

// testImports may be imported by the tests of every package.
var testImports = []string{"internal/simnet", "internal/testing/story", "internal/testing/image",
	"internal/testing/waitfor", "internal/testing/ownnet", "internal/testing/tier", "internal/testing/need",
	"internal/testing/simtime", "runtime/fake", "internal/testing/csiplugin", "internal/testing/vary",
	"runtime/containerd/embedded", "state", "agent/agenttest", "network/proxy", "jobspecs",
	"agent", "jobspecs/apart"} // for a TestMain that serves as the job parser of its agents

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
	allowed := strings.Fields(`README.md ARCHITECTURE.md CONTRIBUTING.md LICENSE Makefile go.mod go.sum
		cmd agent checks consensus csi gossip identity network sched runtime jobspecs state trust volumes ui api internal e2e examples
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
