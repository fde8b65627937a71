package containerd

import (
	"path/filepath"
	"testing"
	"time"

	c8dimages "github.com/containerd/containerd/v2/core/images"
)

func TestImageAgesAddUpAcrossRestartsWithWrongClocks(t *testing.T) {
	const year = 365 * 24 * time.Hour
	used, path := time.Now(), filepath.Join(t.TempDir(), "ages")

	for i, skew := range []time.Duration{year, -year, 0, year} {
		ages := imageAges{path: path, countedAt: used.Add(skew)}
		got := ages.advance([]c8dimages.Image{{UpdatedAt: used}}, used.Add(skew+time.Hour), year)
		if want := time.Duration(i+1) * time.Hour; got[used.UnixNano()] != want {
			t.Errorf("with an error of %s: got %v, want %s", skew, got, want)
		}
	}
}
