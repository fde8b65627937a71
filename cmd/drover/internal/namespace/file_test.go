package namespace

import "testing"

func TestEmptyEnabledListsWarn(t *testing.T) {
	for text, want := range map[string]int{
		"name = \"a\"\ncapabilities {\nenabled_task_drivers = []\nenabled_network_modes = []\n}": 2,
		"name = \"a\"\ncapabilities { static_ports = [] }":                                       0,
		`{"Name": "a", "Capabilities": {"EnabledTaskDrivers": []}}`:                              1,
	} {
		if _, warnings, err := Parse("a", []byte(text)); err != nil || len(warnings) != want {
			t.Errorf("%s: got %q, %v, want %d warnings", text, warnings, err, want)
		}
	}
}
