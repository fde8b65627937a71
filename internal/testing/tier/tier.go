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

// Repeats returns how often a test repeats something: full, but at most limit in the first tier.
func Repeats[N int | uint64](full, limit N) N {
	if testing.Short() && !FullRepeats() {
		return min(full, limit)
	}
	return full
}

// FullRepeats reports whether FULL_REPEATS=1 asks for all repetitions in the first tier too. CI sets it, because it
// runs each test only once.
func FullRepeats() bool { return os.Getenv("FULL_REPEATS") == "1" }
