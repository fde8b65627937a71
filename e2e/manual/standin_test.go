package manual

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/drover-io/drover/internal/testing/image"
)

// libraryPath matches the path of a shared library in the output of ldd.
var libraryPath = regexp.MustCompile(`(/\S+) \(0x`)

// importStandIn imports an image under the name of a public one, because the machines cannot reach a registry. The
// image contains the given files and directories of the host, at the same paths, and the libraries that they need.
func (m *machine) importStandIn(name string, config image.Config, hostPaths ...string) {
	l := m.lab
	l.t.Helper()
	paths := slices.Clone(hostPaths)
	for _, path := range hostPaths {
		out, _ := exec.Command("ldd", path).Output() // fails for anything but a dynamically linked file
		for _, match := range libraryPath.FindAllStringSubmatch(string(out), -1) {
			paths = append(paths, match[1])
		}
	}
	slices.Sort(paths)
	layerFile := filepath.Join(l.dir, "layer.tar")
	args := append([]string{"--dereference", "--hard-dereference", "-cf", layerFile}, slices.Compact(paths)...)
	if out, err := exec.Command("tar", args...).CombinedOutput(); err != nil {
		l.t.Fatalf("pack %s: %v\n%s", name, err, out)
	}
	layer, err := tarball.LayerFromFile(layerFile)
	l.check(err)
	img, err := image.Build(filepath.Join(env.bin, "hello"), config)
	l.check(err)
	img, err = mutate.AppendLayers(img, layer)
	l.check(err)
	l.check(image.WriteTar(img, filepath.Join(m.Dir, "home", "stand-in.tar"), name))
	m.sh("drover image import stand-in.tar")
}
