package arch

import (
	"slices"
	"strings"
	"testing"
)

// preflight checks a machine against the agent's configuration, so it imports several subsystems.
const preflight = "internal/health/preflight"

func topFolder(path string) string {
	top, _, _ := strings.Cut(path, "/")
	return top
}

// isShared reports whether every subsystem may import a package.
func isShared(path string) bool {
	return topFolder(path) == "internal" && path != preflight && !isTestHelper(path)
}

func TestInternalImportsOnlyState(t *testing.T) {
	for _, p := range list(t) {
		path := strings.TrimPrefix(p.ImportPath, module+"/")
		if topFolder(path) != "internal" || path == preflight {
			continue
		}

		for _, to := range ours(p.Deps) {
			if top := topFolder(to); top != "internal" && top != "state" {
				t.Errorf("%s depends on %s; move it to the internal folder next to its users", path, to)
			}
		}
	}
}

// TestSubsystemsStayFreeOfState checks indirect imports too, because many packages below internal import state.
func TestSubsystemsStayFreeOfState(t *testing.T) {
	for _, p := range list(t) {
		path := strings.TrimPrefix(p.ImportPath, module+"/")
		allowed, listed := allowedImports[owner(path)]
		mayUseState := !listed || slices.Contains(allowed, "state") || slices.Contains(allowed, "api")
		if !mayUseState && slices.Contains(ours(p.Deps), "state") {
			t.Errorf("%s depends on state; pass it the values that it needs", path)
		}
	}
}
