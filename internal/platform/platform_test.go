package platform

import (
	"testing"

	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/state"
)

func TestUnsupported(t *testing.T) {
	const level = feature.ImagePlatforms
	for _, c := range []struct {
		platform, arch, emulated string
		level                    int
		indexed, runs            bool
	}{
		{"linux/amd64", "amd64", "", level, false, true},
		{"linux/386", "amd64", "", level, true, true},
		{"linux/arm64/v8", "arm64", "", level, true, true},
		{"linux/arm/v7", "arm64", "", level, true, true},
		{"linux/arm/v7", "amd64", "", level, true, false},
		{"linux/arm64", "amd64", "", level, false, false},
		{"windows/amd64", "amd64", "", level, true, false},
		{"linux/arm64", "amd64", "arm,arm64", level, false, true},
		{"linux/arm64", "amd64", "arm,arm64", level, true, false},
		{"linux/arm64", "amd64", "", level - 1, false, true},
		{"linux/arm64", "amd64", "", level - 1, true, false},
		{"linux/arm64", "", "", level, true, true},
		{"fake", "amd64", "", level, false, true},
	} {
		img := &Image{ImagePlatforms: state.ImagePlatforms{Platforms: []string{c.platform}, Indexed: c.indexed}}
		attributes := map[string]string{"cpu.arch": c.arch, EmulatedAttribute: c.emulated}
		n := &state.Node{Level: c.level, Attributes: attributes}
		if got := Unsupported([]*Image{img}, n) == nil; got != c.runs {
			t.Errorf("%+v: runs = %t", c, got)
		}
	}
}
