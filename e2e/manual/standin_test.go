package manual

import (
	"path/filepath"

	"github.com/drover-io/drover/internal/testing/image"
)

// importStandIn imports an image under the name of a public one, because the machines cannot reach a registry. The
// image contains the given files and directories of the host, at the same paths, and the libraries that they need.
func (m *machine) importStandIn(name string, config image.Config, hostPaths ...string) {
	l := m.lab
	l.t.Helper()
	img, err := image.Build(filepath.Join(env.bin, "hello"), config)
	l.check(err)
	img, err = image.AddHostFiles(img, hostPaths...)
	l.check(err)
	l.check(image.WriteTar(img, filepath.Join(m.Dir, "home", "stand-in.tar"), name))
	m.sh("drover image import stand-in.tar")
}
