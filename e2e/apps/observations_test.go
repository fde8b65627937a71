package apps

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// observations maps the name of each observation to its values, sorted and separated by commas. A container prints an
// observation as "@ SERVICE/NAME VALUE", so one that runs twice has two values.
type observations map[string]string

func parseObservations(logs string) observations {
	lines := regexp.MustCompile(`@ \S+/.*`).FindAllString(logs, -1)
	slices.Sort(lines)

	found := observations{}
	for _, line := range lines {
		name, value, _ := strings.Cut(strings.TrimSpace(line[1:]), " ")
		if earlier, ok := found[name]; ok {
			value = earlier + ", " + value
		}
		found[name] = value
	}
	return found
}

// difference is an observation on which Drover differs on purpose.
type difference struct {
	value string // on Drover
	note  string // regular expression for the note that tells the user
}

// compare returns the differences that lack their note, and the expected ones that did not occur.
func compare(reference, drover observations, notes string, expected map[string]difference) (faults []string) {
	all := slices.Concat(slices.Collect(maps.Keys(reference)), slices.Collect(maps.Keys(drover)),
		slices.Collect(maps.Keys(expected)))
	slices.Sort(all)
	notes = strings.Join(strings.Fields(notes), " ")

	for _, name := range slices.Compact(all) {
		want, inReference := reference[name]
		got, inDrover := drover[name]
		same := got == want && inReference == inDrover
		d, isExpected := expected[name]

		switch {
		case same && isExpected:
			faults = append(faults, fmt.Sprintf("%s is %q on both; remove the expected difference", name, got))
		case same:
		case !isExpected || got != d.value:
			faults = append(faults, fmt.Sprintf("%s is %q on Drover, want %q", name, got, want))
		case !regexp.MustCompile(d.note).MatchString(notes):
			faults = append(faults,
				fmt.Sprintf("%s is %q instead of %q, but no note matches %q", name, got, want, d.note))
		}
	}
	return faults
}

func TestCompare(t *testing.T) {
	noted := map[string]difference{"web/limit": {"1", "sets a limit"}}
	for _, c := range []struct {
		name, logs, notes string
		expected          map[string]difference
		faults            int
	}{
		{"same", "starting\n@ web/limit 0\n", "", nil, 0},
		{"different", "@ web/limit 1\n", "sets a limit", nil, 1},
		{"missing", "", "", nil, 1},
		{"additional", "@ web/limit 0\n@ web/empty\n", "", nil, 1},
		{"repeated", "@ web/limit 0\n@ web/limit 0\n", "", nil, 1},
		{"noted", "@ web/limit 1\n", "sets a\n  limit", noted, 0},
		{"another note", "@ web/limit 1\n", "ignores the limit", noted, 1},
		{"another value", "@ web/limit 2\n", "sets a limit", noted, 1},
		{"no longer different", "@ web/limit 0\n", "sets a limit", noted, 1},
	} {
		got := compare(observations{"web/limit": "0"}, parseObservations(c.logs), c.notes, c.expected)
		if len(got) != c.faults {
			t.Errorf("%s: got %q, want %d faults", c.name, got, c.faults)
		}
	}
}
