package state

import "testing"

func TestAllowFromNone(t *testing.T) {
	for entry, services := range map[string]int{"none": 0, "default/none": 1} {
		g := TaskGroup{Networks: []Network{{AllowFrom: []string{entry}}}}
		if c := g.Callers("default"); c == nil || c.Outside || len(c.Services) != services {
			t.Errorf("%s: got %+v, want %d services", entry, c, services)
		}
	}
}
