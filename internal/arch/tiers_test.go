package arch

import (
	"strings"
	"testing"
)

// TestShortIsNotReadDirectly checks that no test falls between the tiers. CI runs a test without -short only if
// tier.Slow has skipped it.
func TestShortIsNotReadDirectly(t *testing.T) {
	_, all := sources(t)
	for _, s := range all {
		exempt := s.dir == "internal/testing/tier" || s.dir == "internal/arch" ||
			strings.HasSuffix(s.path, "_bench_test.go")
		if !exempt && strings.Contains(s.text, "testing.Short()") {
			t.Errorf("%s: use Slow or Repeats of internal/testing/tier instead of testing.Short", s.path)
		}
	}
}
