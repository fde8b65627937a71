package taskconfig

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestUnsupported(t *testing.T) {
	for _, c := range []struct {
		platform, arch, emulated string
		indexed, runs            bool
	}{
		{"linux/amd64", "amd64", "", false, true},
		{"linux/386", "amd64", "", true, true},
		{"linux/arm64/v8", "arm64", "", true, true},
		{"linux/arm/v7", "arm64", "", true, true},
		{"linux/arm/v7", "amd64", "", true, false},
		{"linux/arm64", "amd64", "", false, false},
		{"windows/amd64", "amd64", "", true, false},
		{"linux/arm64", "amd64", "arm,arm64", false, true},
		{"linux/arm64", "amd64", "arm,arm64", true, false},
		{"linux/arm64", "", "", true, true},
		{"fake", "amd64", "", false, true},
	} {
		img := &PlatformImage{ImagePlatforms: state.ImagePlatforms{Platforms: []string{c.platform}, Indexed: c.indexed}}
		attributes := map[string]string{"cpu.arch": c.arch, EmulatedAttribute: c.emulated}
		n := &state.Node{Attributes: attributes}
		if got := UnsupportedImage([]*PlatformImage{img}, n) == nil; got != c.runs {
			t.Errorf("%+v: runs = %t", c, got)
		}
	}
}
