package runtime

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestInheritedFiles(t *testing.T) {
	r := &record{Images: &state.ImageScope{Inherited: []string{
		"file:///srv/app.tar", "nginx:1", "registry.example.com/app:1", "git::file:///srv/repo", "file:///${meta.x}",
	}}}
	if got, want := r.inheritedFiles(), []string{"/srv/app.tar", "/srv/repo"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
