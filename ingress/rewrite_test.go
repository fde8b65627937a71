package ingress

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestPrefixPatternMatchesOnlyAtTheStart(t *testing.T) {
	r, err := NewRewrite(&state.Middleware{StripPrefixRegex: []string{"/v[0-9]"}})
	if err != nil {
		t.Fatal(err)
	}

	for path, want := range map[string]string{"/v1/users": "/users", "/public/v1/admin": "/public/v1/admin"} {
		if got, _, err := r.Apply(path); err != nil || got != want {
			t.Errorf("%s: got %s, %v; want %s", path, got, err, want)
		}
	}
}

func TestLongPathDoesNotSkipARewrite(t *testing.T) {
	r, err := NewRewrite(&state.Middleware{ReplacePath: &state.RouteReplace{Regex: "/admin", Replacement: "/public"}})
	if err != nil {
		t.Fatal(err)
	}

	if got, _, err := r.Apply(strings.Repeat("/admin", 1000)); err == nil {
		t.Errorf("the path is forwarded as %.30s", got)
	}
}
