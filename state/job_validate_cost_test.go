package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestCostOfConditions(t *testing.T) {
	for _, c := range []struct {
		Constraint
		times int
		fits  bool
	}{
		{Constraint{LTarget: "${node.unique.name}", Operand: OperandRegexp, RTarget: `^web-\pL[0-9]{2,4}$`}, 100, true},
		{Constraint{LTarget: "${attr.kernel.version}", Operand: OperandVersion, RTarget: ">= 5.4, < 7"}, 100, true},
		{Constraint{LTarget: strings.Repeat("a", 16000), Operand: OperandRegexp, RTarget: "(.?){999}x"}, 1, false},
		{Constraint{LTarget: "a", Operand: OperandRegexp, RTarget: strings.Repeat("(.?){999}", 28)}, 5, false},
		{Constraint{LTarget: "a", Operand: OperandRegexp, RTarget: `(?i)[B-\x{1E942}]`}, 100, false},
		{Constraint{LTarget: "1", Operand: OperandVersion, RTarget: strings.Repeat("1,", 8000) + "1"}, 50, false},
	} {
		j := testJob("a", 2)
		j.Constraints = slices.Repeat([]Constraint{c.Constraint}, c.times)
		err := j.Validate()
		if (err == nil) != c.fits || err != nil && !strings.Contains(err.Error(), "too expensive") {
			t.Errorf("%d times %.40s: %v", c.times, c.RTarget, err)
		}
	}
}

func TestLongLabelsAreNotMultiplied(t *testing.T) {
	inner := map[string]any{}
	for i := range 1000 {
		inner[fmt.Sprint("key", i)] = i
	}
	j := testJob("a", 2)
	j.TaskGroups[0].Tasks[0].Config = map[string]any{strings.Repeat("x", 100_000): inner}
	keys := 0
	for _, line := range DiffJobs(nil, j) {
		if len(line.Path) > 512 {
			t.Fatalf("a path of %d bytes", len(line.Path))
		}
		keys += strings.Count(line.Path, "x.key")
	}
	if keys != len(inner) {
		t.Errorf("the diff has %d of %d keys", keys, len(inner))
	}
	j.Datacenters = make([]string, 100_000)
	if n := strings.Count(j.Validate().Error(), "\n"); n > 1000 {
		t.Errorf("%d errors", n)
	}
}
