//go:build !detector

package detector

import "testing"

const build = "plain"

func TestExcluded(t *testing.T) { record(t.Name()) }

func Example_excluded() {
	record("Example_excluded")
	// Output:
}

func Example_withoutOutput() { record("Example_withoutOutput") }
