package apply

import (
	"archive/tar"
	"bufio"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/cmd/drover/internal/dockermove"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

type fileOwner struct{ uid, gid int }

// writerOf returns the first numeric user other than root with which a job mounts a volume for writing, or nil.
func writerOf(j *state.Job, volume string) *fileOwner {
	for _, g := range j.TaskGroups {
		writes := func(m state.VolumeMount) bool { return g.Volumes[m.Volume].Source == volume && !m.ReadOnly }
		for _, t := range g.Tasks {
			user, group, _ := strings.Cut(t.User, ":")
			if uid, err := strconv.Atoi(user); err == nil && uid > 0 && slices.ContainsFunc(t.VolumeMounts, writes) {
				gid, _ := strconv.Atoi(group) // without a numeric group, the files keep root's
				return &fileOwner{uid, gid}
			}
		}
	}
	return nil
}

// pack writes the contents of a directory, or a single file, as a tar archive with owners, modes and times. It follows
// no link but the source, and omits sockets and devices. After an error the archive is incomplete.
// owner replaces the owners unless it is nil.
func pack(w io.Writer, fill compose.Fill, owner *fileOwner) error {
	root, err := filepath.EvalSymlinks(fill.Source)
	if err != nil {
		return err
	}

	buffered := bufio.NewWriterSize(w, 256<<10)
	archive, links := tar.NewWriter(buffered), map[string]string{}
	err = filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.Type()&(fs.ModeSocket|fs.ModeDevice) != 0 {
			return err
		}

		rel, err := filepath.Rel(root, name)
		if err != nil || rel == taskconfig.CopyRecordName { // the directory may have been exported from a volume
			return err
		}
		return packEntry(archive, links, name, path.Join(fill.Path, filepath.ToSlash(rel)), owner)
	})
	if err == nil && len(fill.Copied) > 0 {
		err = dockermove.WriteCopyRecord(archive, fill.Copied)
	}
	if err != nil {
		return err
	}
	return errs.First(archive.Close(), buffered.Flush())
}

// packEntry adds a file. links has the first name of each file, by hardLinkID.
func packEntry(archive *tar.Writer, links map[string]string, name, as string, owner *fileOwner) error {
	var link string
	info, err := os.Lstat(name)
	if err == nil && info.Mode()&fs.ModeSymlink != 0 {
		link, err = os.Readlink(name)
	}
	if err != nil {
		return err
	}

	header, err := tar.FileInfoHeader(info, filepath.ToSlash(link))
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	header.Name = as
	if owner != nil {
		header.Uid, header.Gid = owner.uid, owner.gid
		header.Uname, header.Gname = "", ""
	}
	if id := hardLinkID(info); links[id] != "" {
		header.Typeflag, header.Linkname, header.Size = tar.TypeLink, links[id], 0
	} else if id != "" {
		links[id] = as
	}
	if err := archive.WriteHeader(header); err != nil || header.Typeflag != tar.TypeReg {
		return err
	}

	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close() // read-only

	_, err = io.CopyN(archive, f, info.Size())
	if after, _ := f.Stat(); after != nil && (after.Size() != info.Size() || !after.ModTime().Equal(info.ModTime())) {
		return fmt.Errorf("%s changed while it was being copied", name)
	}
	return err
}
