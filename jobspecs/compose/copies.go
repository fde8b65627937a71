package compose

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
)

// A path that no service can write follows the project's files. If it does not fit in the job, each version of it gets
// a volume that is named after its content. An edit then updates the services like any other, and a revert finds the
// earlier files.

// Limits on such a path, which each apply reads. A larger one is taken for data, and is copied once.
const (
	maxCopiedBytes = 256 << 20
	maxCopiedFiles = 20_000
)

// CopyPrefix starts the names of the volumes that hold one version of a project's read-only files.
func CopyPrefix(project string) string { return project + ".copy/" }

// following returns the volume for a mount of a stored path: that of its current content, if it follows the project.
func (c *converter) following(s *service, root boundPath, m mount) *volume {
	if !c.in.Apply || c.onEveryNode() || !root.inProject() || m.copyFrom != "" {
		return m.volume
	}

	name, known := c.copies[root.path]
	if !known {
		name = c.copyName(root)
		c.copies[root.path] = name
	}

	switch {
	case name == "":
		return m.volume
	case c.isRunning(s.Name):
		c.postpone(s.Name, "edits in "+root.path+" do not arrive")
		return m.volume
	}
	return &volume{name: name, create: true}
}

// copyName returns the name of the volume for the current content of a path, or "" if the path is copied only once.
func (c *converter) copyName(root boundPath) string {
	if c.isWritten(root) {
		return ""
	}
	digest, err := digestOf(c.localPath(root))
	if err != nil { // the first copy reports a path that it cannot read
		return ""
	}

	const maxPathBytes = 40
	short := dnsName(root.path)
	name := fmt.Sprintf("%s%s-%.6x", CopyPrefix(c.project.Name), short[:min(len(short), maxPathBytes)],
		sha256.Sum256(append(digest, root.path...)))
	if !plainVolumeName().MatchString(name) {
		return ""
	}
	return name
}

// isWritten reports whether a service of any profile can write in a path.
func (c *converter) isWritten(root boundPath) bool {
	writes := func(v types.ServiceVolumeConfig) bool {
		if v = c.asBind(v); v.Type != types.VolumeTypeBind || v.ReadOnly {
			return false
		}
		p := boundPath{path: c.projectPath(v.Source)}
		return p.inProject() && (p.contains(root) || root.contains(p))
	}
	for _, s := range c.project.AllServices() {
		if slices.ContainsFunc(s.Volumes, writes) {
			return true
		}
	}
	return false
}

var errNotFollowed = errors.New("the path is empty or too large")

// digestOf returns a hash of the names, modes and contents in a file or directory. It omits owners, times and the bits
// of a usual umask, in which checkouts differ.
func digestOf(source string) ([]byte, error) {
	root, err := filepath.EvalSymlinks(source)
	if err != nil {
		return nil, err
	}

	hash, files, size := sha256.New(), 0, int64(0)
	err = filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}

		fmt.Fprintf(hash, "%q %v\n", relative(root, name), info.Mode()&(fs.ModeType|0o755))
		if d.IsDir() {
			return nil
		}
		if files, size = files+1, size+info.Size(); files > maxCopiedFiles || size > maxCopiedBytes {
			return errNotFollowed
		}
		return hashContent(hash, name, info)
	})
	if err == nil && files == 0 {
		err = errNotFollowed
	}
	return hash.Sum(nil), err
}

func hashContent(hash io.Writer, name string, info fs.FileInfo) error {
	if !info.Mode().IsRegular() {
		target, _ := os.Readlink(name) // "" for other kinds of files
		_, err := fmt.Fprintf(hash, "%q\n", target)
		return err
	}

	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close() // read-only

	fmt.Fprintln(hash, info.Size())
	_, err = io.Copy(hash, f)
	return err
}
