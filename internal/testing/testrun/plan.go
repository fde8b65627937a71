package main

import (
	"fmt"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/testing/tier"
)

// smokeTest is the test in ./e2e that starts the real cluster of the first tier.
const smokeTest = "TestSmoke"

// simulation is the package with the clusters in virtual time, which needs the most CPU time.
const simulation = "./agent/agenttest"

// command is one run of `go test`.
type command struct {
	dir      string
	env      []string
	flags    []string
	packages []string
	tests    []string // full names of the tests to run; nil means all
	cached   bool     // Go may report an earlier result instead of running the tests
}

// queue is a list of commands, of which a limited number run at a time. All queues run concurrently.
type queue struct {
	parallel int
	commands []command
}

// testOrder moves the longest packages to the front, and removes internal/arch, which `make check` runs.
func testOrder(packages []string) []string {
	long := []string{simulation, "./cmd/drover", "./apiserver", "./e2e", "./runtime/containerd"}
	return append(long, slices.DeleteFunc(packages, func(p string) bool {
		return slices.Contains(long, p) || p == "./internal/arch"
	})...)
}

// onlySlow reports whether a package has only slow tests, so that the first tier need not link it.
func onlySlow(pkg string) bool {
	return slices.Contains([]string{"./e2e", "./e2e/peers", "./e2e/csiplugin"}, pkg)
}

// mostlyWaits reports whether a package tests real processes. Such packages run beside those that need the CPU.
func mostlyWaits(pkg string) bool {
	return strings.HasPrefix(pkg, "./e2e") || slices.Contains([]string{
		"./network", "./network/edge", "./network/nft", "./ingress/proxy", "./regions/gateway",
		"./runtime/containerd", "./runtime/artifacts", "./runtime/exec",
	}, pkg)
}

// defaultGC is a flag that keeps the runner's GC settings from the real agents that tests start and measure.
const defaultGC = "-exec=env -u GOGC"

// firstTier returns the short tests and the smoke test. cacheable holds the packages whose results Go may reuse.
func firstTier(packages []string, cacheable map[string]bool) []queue {
	fresh, cached := shortTests(nil), shortTests(nil)
	cached.cached = os.Getenv("CI") != "true"
	for _, pkg := range slices.DeleteFunc(packages, onlySlow) {
		switch {
		case pkg == simulation:
		case cacheable[pkg]:
			cached.packages = append(cached.packages, pkg)
		default:
			fresh.packages = append(fresh.packages, pkg)
		}
	}

	smoke := command{flags: []string{defaultGC}, packages: []string{"./e2e"}, tests: []string{smokeTest}}
	return []queue{{2, []command{fresh, cached, smoke}}, {2, simulationShards(cached.cached)}}
}

// simulationShards runs the short tests of the simulated clusters in two processes, each with half of the cores. On two
// cores, that saves the time that threads spend waking each other.
func simulationShards(cached bool) (shards []command) {
	const firstHalf = "^Test[A-Q]"

	for _, selection := range []string{"-run=" + firstHalf, "-skip=" + firstHalf} {
		c := shortTests([]string{simulation})
		c.cached = cached
		c.flags = append(c.flags, selection)
		c.env = append(c.env, fmt.Sprintf("GOMAXPROCS=%d", max(1, runtime.GOMAXPROCS(0)/2)))
		shards = append(shards, c)
	}
	return shards
}

func shortTests(packages []string) command {
	return command{flags: []string{"-short", "-p=3"}, packages: packages}
}

// secondTier returns what firstTier leaves out. slow holds the names of the slow tests by package.
func secondTier(packages []string, slow map[string][]string) []queue {
	waiting, computing := queue{parallel: 3}, queue{parallel: 2}
	for _, pkg := range packages {
		if len(slow[pkg]) == 0 && !onlySlow(pkg) {
			continue
		}

		c := command{env: []string{tier.FewRepeats + "=1"}, packages: []string{pkg}, tests: slow[pkg]}
		if pkg == "./e2e" {
			c.flags = []string{"-skip=" + pattern([]string{smokeTest})}
		}
		if mostlyWaits(pkg) {
			c.flags = append(c.flags, defaultGC)
			waiting.commands = append(waiting.commands, c)
		} else {
			computing.commands = append(computing.commands, c)
		}
	}

	waiting.commands = append(waiting.commands, nomadClient())
	return []queue{waiting, computing}
}

func bothTiers(packages []string) []queue {
	waiting, computing := command{flags: []string{"-p=3", defaultGC}}, command{flags: []string{"-p=2"}}
	for _, pkg := range packages {
		if mostlyWaits(pkg) {
			waiting.packages = append(waiting.packages, pkg)
		} else {
			computing.packages = append(computing.packages, pkg)
		}
	}
	return []queue{{3, []command{waiting, computing, nomadClient()}}}
}

// nomadClient tests e2e/nomadclient, which is a separate module.
func nomadClient() command {
	return command{dir: "e2e/nomadclient", flags: []string{defaultGC}, packages: []string{"./..."}}
}

// pattern returns the value of -run or -skip that matches exactly the named tests and subtests.
func pattern(tests []string) string {
	var alternatives []string
	for _, name := range tests {
		alternatives = append(alternatives, "^"+strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^")+"$")
	}
	return strings.Join(alternatives, "|")
}
