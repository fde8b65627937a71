package upgrade

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/state"
)

// ErrDigest is the error for a file whose content differs from its digest.
var ErrDigest = errors.New("the file is truncated or corrupt")

// Dir returns the directory of upgrades in an agent's data directory.
func Dir(dataDir string) string { return filepath.Join(dataDir, "upgrade") }

// Files is a directory of binaries and packages, named by their digests.
type Files string

// FilesOf returns the files in an agent's data directory.
func FilesOf(dataDir string) Files { return Files(filepath.Join(Dir(dataDir), "files")) }

// Path returns the location of a file. The digest must be valid.
func (d Files) Path(digest string) string {
	return filepath.Join(string(d), strings.TrimPrefix(digest, "sha256:"))
}

// Put stores the content of r if it has the digest.
func (d Files) Put(digest string, r io.Reader) error {
	if !state.ValidDigest(digest) {
		return fmt.Errorf("%.100q is not a digest", digest)
	}
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return err
	}

	options := atomicfile.Options{Perm: 0o700, Sync: true, Concurrent: true}
	return atomicfile.WriteFunc(d.Path(digest), options, func(w io.Writer) error {
		return CopyVerified(w, io.LimitReader(r, api.MaxUpgradeFileBytes), digest)
	})
}

// Has reports whether a file is stored and intact.
func (d Files) Has(digest string) bool {
	stored, err := DigestOf(d.Path(digest))
	return err == nil && stored == digest
}

// Empty reports whether the directory is known to have no complete file.
func (d Files) Empty() bool {
	entries, err := os.ReadDir(string(d))
	complete := func(e fs.DirEntry) bool { return state.ValidDigest("sha256:" + e.Name()) }
	return errors.Is(err, fs.ErrNotExist) || err == nil && !slices.ContainsFunc(entries, complete)
}

// Prune deletes the files that were written before a time, except those to keep.
func (d Files) Prune(before time.Time, keep []state.UpgradeFile) error {
	entries, err := os.ReadDir(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	for _, e := range entries {
		kept := slices.ContainsFunc(keep, func(f state.UpgradeFile) bool { return f.Digest == "sha256:"+e.Name() })
		if info, statErr := e.Info(); statErr == nil && !kept && info.ModTime().Before(before) {
			err = errors.Join(err, os.Remove(filepath.Join(string(d), e.Name())))
		}
	}
	return err
}

// CopyVerified copies r to w, and returns ErrDigest unless the content has the digest.
func CopyVerified(w io.Writer, r io.Reader, digest string) error {
	got, err := digestOf(io.TeeReader(r, w))
	if err == nil && got != digest {
		return fmt.Errorf("%w: its digest is %.19s, not %.19s", ErrDigest, got, digest)
	}
	return err
}

// DigestOf returns the digest of a file.
func DigestOf(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	return digestOf(f)
}

func digestOf(r io.Reader) (string, error) {
	hash := sha256.New()
	_, err := io.Copy(hash, r)
	return fmt.Sprintf("sha256:%x", hash.Sum(nil)), err
}
