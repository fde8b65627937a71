package gitfetch

import (
	"archive/tar"
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
)

const (
	lfsPrefix     = "version https://git-lfs.github.com/spec/"
	maxLFSPointer = 1024
)

// checkListing checks the output of git ls-tree -z, before the files are downloaded.
func checkListing(listing string) error {
	if strings.Count(listing, "\x00") > MaxFiles || len(listing) >= maxListing {
		return rejectf("the directory has more than %d files; move the stack's files to a subdirectory", MaxFiles)
	}

	for entry := range strings.SplitSeq(listing, "\x00") {
		if details, name, _ := strings.Cut(entry, "\t"); strings.HasPrefix(details, "160000 ") {
			return rejectf("%q is a submodule, and submodules are not fetched; commit its files, or move it out of "+
				"the directory", name)
		}
	}
	return nil
}

// checkFiles refuses a work tree that is too large, or whose content is partly elsewhere.
func checkFiles() error {
	root, err := os.OpenRoot(workTree)
	if err != nil {
		return err
	}
	defer root.Close()

	var size int64
	return fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return rejection{err} // such as a name that is not UTF-8
		}
		if entry.Type() == fs.ModeSymlink {
			return checkLink(root, name)
		}
		info, err := entry.Info()
		if err != nil || info.IsDir() {
			return err
		}

		if size += info.Size(); size > MaxSize {
			return rejectf("the directory is larger than %d MiB; move the stack's files to a subdirectory", MaxSize>>20)
		}
		if info.Size() >= maxLFSPointer {
			return nil
		}
		content, err := root.ReadFile(name)
		if strings.HasPrefix(string(content), lfsPrefix) {
			return rejectf("%q is stored in Git LFS, which is not supported; commit the file itself, or move it out "+
				"of the directory", name)
		}
		return err
	})
}

func checkLink(root *os.Root, name string) error {
	if _, err := root.Stat(name); err == nil || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	target, _ := root.Readlink(name) // only for the message
	return rejectf("the link %q points to %q, which is not in the directory; replace it with a copy", name, target)
}

func writeArchive(w io.Writer) error {
	archive := tar.NewWriter(w)
	if err := archive.AddFS(os.DirFS(workTree)); err != nil {
		return err
	}
	return archive.Close()
}
