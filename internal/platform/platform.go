package platform

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// EmulatedAttribute is the node attribute that lists the architectures with an emulator, separated by commas.
const EmulatedAttribute = "driver.containerd.emulated"

// Image is an image of a task whose platforms are known.
type Image struct {
	Name string // without the digest, unless it has nothing else
	state.ImagePlatforms
}

// String says what the image is built for.
func (img *Image) String() string {
	return fmt.Sprintf("image %s is built only for %s", img.Name, strings.Join(img.Platforms, ", "))
}

// Images returns the images of a group whose platforms the job has recorded.
func Images(j *state.Job, g *state.TaskGroup) (images []*Image) {
	if len(j.ImagePlatforms) == 0 {
		return nil
	}

	for i := range g.Tasks {
		if known := j.PlatformsOf(g.Tasks[i].ImageDigest()); known != nil {
			image, _ := g.Tasks[i].TaskImage()
			name, _, _ := strings.Cut(image, "@")
			images = append(images, &Image{name, *known})
		}
	}
	return images
}

// Unsupported returns the first of the images that a node cannot run, or nil.
func Unsupported(images []*Image, n *state.Node) *Image {
	for _, img := range images {
		if !img.runsOn(n) {
			return img
		}
	}
	return nil
}

// Of returns the platform of a node, such as "linux/amd64".
func Of(n *state.Node) string { return "linux/" + n.Attributes["cpu.arch"] }

func (img *Image) runsOn(n *state.Node) bool {
	native := n.Attributes["cpu.arch"]
	switch {
	case native == "":
		return true
	case img.Indexed:
		return Runs(img.Platforms, native, nil)
	}
	return Runs(img.Platforms, native, strings.Split(n.Attributes[EmulatedAttribute], ","))
}

// Runs reports whether a Linux machine with a native architecture and emulators for others runs one of the platforms.
// It ignores variants, such as the v7 of linux/arm/v7, which only the machine itself can judge.
func Runs(platforms []string, native string, emulated []string) bool {
	narrow := map[string]string{"amd64": "386", "arm64": "arm"}[native] // its 32-bit mode

	return slices.ContainsFunc(platforms, func(p string) bool {
		os, rest, _ := strings.Cut(p, "/")
		arch, _, _ := strings.Cut(rest, "/")
		supported := arch == native || arch == narrow || slices.Contains(emulated, arch)
		return arch == "" || (os == "linux" && supported)
	})
}
