package tier

import (
	"flag"
	"os"
	"testing"
)

// SlowAttr is the key of the attribute that marks a test that Slow skipped, in the output of `go test -json`.
const SlowAttr = "slow"

// Slow skips a test in the first tier. Call it before the test does any work.
func Slow(t testing.TB, why string) {
	t.Helper()
	if testing.Short() {
		t.Attr(SlowAttr, why)
		t.Skip("runs in make test-full: " + why)
	}
}

// SkipsSlow reports whether Slow skips tests. It is for a TestMain that builds programs for slow tests.
func SkipsSlow() bool {
	if !flag.Parsed() {
		flag.Parse()
	}
	return testing.Short()
}

// FewRepeats is the environment variable with which `make test-rest` asks for the repetitions of the first tier.
const FewRepeats = "FEW_REPEATS"

// Repeats returns how often a test repeats something: full, but at most limit in `make test` and `make test-rest`.
func Repeats[N int | uint64](full, limit N) N {
	if testing.Short() || os.Getenv(FewRepeats) == "1" {
		return min(full, limit)
	}
	return full
}
