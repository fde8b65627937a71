package sources

import (
	"slices"
	"testing"
)

// FuzzParse checks that an accepted source is complete.
func FuzzParse(f *testing.F) {
	for _, source := range []string{"https://u:p@a.example/b.tgz//sub?checksum=md5:00", "git::ssh://git@a/b?ref=v1",
		"git@a.example:b/c.git", "github.com/a/b//c?depth=1", "file:///a/b?archive=false"} {
		f.Add(source)
	}
	f.Fuzz(func(t *testing.T, source string) {
		s, err := Parse(source, nil)
		if err == nil && (s.URL == nil || !slices.Contains([]Kind{HTTP, File, Git}, s.Kind) || s.Depth < 0 ||
			s.Archive != "" && !slices.Contains(archives, s.Archive)) {
			t.Fatalf("got %+v", s)
		}
	})
}
