package taskconfig

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// EmulatedAttribute is the node attribute that lists the architectures with an emulator, separated by commas.
const EmulatedAttribute = "driver.containerd.emulated"

// PlatformImage is an image of a task whose platforms are known.
type PlatformImage struct {
	Name string // without the digest, unless it has nothing else
	state.ImagePlatforms
}

// String says what the image is built for.
func (img *PlatformImage) String() string {
	return fmt.Sprintf("image %s is built only for %s", img.Name, strings.Join(img.Platforms, ", "))
}

// PlatformImages returns the images of a group whose platforms the job has recorded.
func PlatformImages(j *state.Job, g *state.TaskGroup) (images []*PlatformImage) {
	if len(j.ImagePlatforms) == 0 {
		return nil
	}

	for i := range g.Tasks {
		if known := j.PlatformsOf(g.Tasks[i].ImageDigest()); known != nil {
			image, _ := g.Tasks[i].TaskImage()
			name, _, _ := strings.Cut(image, "@")
			images = append(images, &PlatformImage{name, *known})
		}
	}
	return images
}

// UnsupportedImage returns the first of the images that a node cannot run, or nil.
//
// Whatever is unknown restricts nothing: an image without recorded platforms runs on every node, and a node without an
// architecture runs every image.
func UnsupportedImage(images []*PlatformImage, n *state.Node) *PlatformImage {
	for _, img := range images {
		if !img.runsOn(n) {
			return img
		}
	}
	return nil
}

// NodePlatform returns the platform of a node, such as "linux/amd64".
func NodePlatform(n *state.Node) string { return "linux/" + n.Attributes["cpu.arch"] }

func (img *PlatformImage) runsOn(n *state.Node) bool {
	native := n.Attributes["cpu.arch"]
	switch {
	case native == "":
		return true
	case img.Indexed:
		return RunsPlatform(img.Platforms, native, nil)
	}
	return RunsPlatform(img.Platforms, native, strings.Split(n.Attributes[EmulatedAttribute], ","))
}

// RunsPlatform reports whether a Linux machine with a native architecture and emulators for others runs one of the
// platforms. It ignores variants, such as the v7 of linux/arm/v7, which only the machine itself can judge.
func RunsPlatform(platforms []string, native string, emulated []string) bool {
	narrow := map[string]string{"amd64": "386", "arm64": "arm"}[native] // its 32-bit mode

	return slices.ContainsFunc(platforms, func(p string) bool {
		os, rest, _ := strings.Cut(p, "/")
		arch, _, _ := strings.Cut(rest, "/")
		supported := arch == native || arch == narrow || slices.Contains(emulated, arch)
		return arch == "" || (os == "linux" && supported)
	})
}
