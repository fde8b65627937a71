package jobspecs

import (
	"strconv"
	"strings"
	"testing"
)

func TestOversizedJobsAreRejectedBeforeTheyAreBuilt(t *testing.T) {
	named := func(n int, fields string) string {
		all := make([]string, n)
		for i := range all {
			all[i] = `{"Name":"n` + strconv.Itoa(i) + `"` + fields + "}"
		}
		return "[" + strings.Join(all, ",") + "]"
	}

	for want, fields := range map[string]string{
		"has more than 2000 blocks": `"TaskGroups":` + named(5000, ""),
		"has 1900 tasks":            `"TaskGroups":` + named(3, `,"Tasks":`+named(1900, "")),
		"larger than 1048576 bytes": `"Secrets":` + named(500, `,"Path":"`+strings.Repeat("a", 500)+`"`) +
			`,"TaskGroups":` + named(100, `,"Tasks":`+named(20, "")),
		"longer than 1024 bytes": `"Name":"` + strings.Repeat("a", 100_000) + `","TaskGroups":` +
			named(100, `,"Services":[{"Name":"${NOMAD_JOB_NAME}"}]`),
	} {
		var diags Diagnostics
		text := []byte(`{"ID":"a",` + fields + "}")
		allocations := testing.AllocsPerRun(1, func() { _, diags = ParseJSON(text) })
		if !strings.Contains(diags.Error(), want) || allocations > float64(3*len(text)) {
			t.Errorf("%.0f allocations for %d bytes: %.200s, want %q", allocations, len(text), diags.Error(), want)
		}
	}
}
