package image

import (
	"bytes"
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"slices"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// libraryPath matches the path of a shared library in the output of ldd.
var libraryPath = regexp.MustCompile(`(/\S+) \(0x`)

// AddHostFiles adds a layer with files and directories of the host, at the same paths, and the libraries they need.
func AddHostFiles(img v1.Image, hostPaths ...string) (v1.Image, error) {
	paths := slices.Clone(hostPaths)
	for _, path := range hostPaths {
		out, _ := exec.Command("ldd", path).Output() // fails for anything but a dynamically linked file
		for _, match := range libraryPath.FindAllStringSubmatch(string(out), -1) {
			paths = append(paths, match[1])
		}
	}
	slices.Sort(paths)

	var stderr bytes.Buffer
	cmd := exec.Command("tar", "--dereference", "--hard-dereference", "-cf", "-")
	cmd.Args, cmd.Stderr = append(cmd.Args, slices.Compact(paths)...), &stderr
	archive, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("pack %s: %w\n%s", hostPaths, err, &stderr)
	}

	opener := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(archive)), nil }
	layer, err := tarball.LayerFromOpener(opener)
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(img, layer)
}
