package compose

import (
	"fmt"
	"strings"
	"testing"
)

func TestManyDependencies(t *testing.T) {
	chained := "services:\n  s0: {image: a}\n  s1: {image: a}\n  s2: {image: a}\n"
	flat, all := "services:\n", []string{}
	for i := 3; i < 60; i++ {
		chained += fmt.Sprintf("  s%d: {image: a, depends_on: [s%d, s%d, s%d]}\n", i, i-1, i-2, i-3)
		flat, all = flat+fmt.Sprintf("  s%d: {image: a}\n", i), append(all, fmt.Sprint("s", i))
	}

	_, err := Convert(t.Context(), inputToApply(t, map[string]string{"compose.yml": chained}))
	if err == nil || !strings.Contains(err.Error(), "too many chains") {
		t.Errorf("chained: got %v", err)
	}

	appliedTask(t, map[string]string{
		"compose.yml": flat + "  web: {image: a, depends_on: [" + strings.Join(all, ", ") + "]}",
	})
}
