package alloc

import "testing"

func TestCheckDisplayName(t *testing.T) {
	for name, want := range map[string]string{
		`service: "api" check`:   "check of service api",
		`service: "api" check 2`: "check 2 of service api",
		"alive":                  "alive",
	} {
		if got := checkDisplayName(name); got != want {
			t.Errorf("checkDisplayName(%q) = %q, want %q", name, got, want)
		}
	}
}

func TestSimplifyCheckNames(t *testing.T) {
	for message, want := range map[string]string{
		`check "service: \"api\" check" is critical: 500`: "check of service api is critical: 500",
		`Check "service: \"api\" check 2" is failing`:     "Check 2 of service api is failing",
		`check "alive" is critical`:                       `check "alive" is critical`,
	} {
		if got := SimplifyCheckNames(message); got != want {
			t.Errorf("SimplifyCheckNames(%q) = %q, want %q", message, got, want)
		}
	}
}
