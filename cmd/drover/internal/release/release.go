package release

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/textfile"
	"github.com/drover-io/drover/state"
)

var errTooLarge = fmt.Errorf("it exceeds %d MiB", api.MaxUpgradeFileBytes>>20)

// Options configures how a release is read.
type Options struct {
	Transport http.RoundTripper // nil means http.DefaultTransport
	// Progress wraps each download, whose size is -1 if unknown. It may be nil.
	Progress func(name string, r io.Reader, size int64) (wrapped io.Reader, done func())
}

// Release is an open release. Verified files are kept in a temporary directory until Close.
type Release struct {
	Version string              // "" for a single file
	Files   []state.UpgradeFile // those that have been fetched and verified
	Missing []string            // names of the files that SHA256SUMS lists and that Fetch did not find

	options Options
	source  location
	entries []entry
	dir     string
	paths   map[string]string // by digest
}

// Open reads the checksums of a release. If from is a single file, Open also fetches it.
func Open(ctx context.Context, from string, o Options) (*Release, error) {
	source, err := parseLocation(from, o.Transport)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "drover-release-")
	if err != nil {
		return nil, err
	}

	r := &Release{options: o, source: source, dir: dir, paths: map[string]string{}}
	if err := r.open(ctx); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

func (r *Release) open(ctx context.Context) error {
	name := r.source.base()
	switch {
	case name == sumsName:
		r.source = r.source.join("..")
		return r.readSums(ctx)
	case r.source.url == nil:
		if info, err := os.Stat(r.source.path); err == nil && info.IsDir() {
			return r.readSums(ctx)
		}
		return r.fetch(ctx, r.source, entry{})
	case fileName().MatchString(name):
		return r.fetch(ctx, r.source, entry{})
	}

	// Any other URL is a release if it has checksums.
	sumsErr := r.readSums(ctx)
	if !errors.As(sumsErr, new(statusError)) || strings.HasSuffix(r.source.url.Path, "/") {
		return sumsErr
	}
	if err := r.fetch(ctx, r.source, entry{}); err != nil {
		return fmt.Errorf("%w\n  It is not a release either: %w", err, sumsErr)
	}
	return nil
}

func (r *Release) readSums(ctx context.Context) (err error) {
	sums := r.source.join(sumsName)
	defer explain(&err, sums)

	body, _, err := sums.open(ctx)
	if err != nil {
		return err
	}
	defer body.Close()

	text, err := io.ReadAll(io.LimitReader(body, maxSumsBytes+1))
	if err != nil {
		return err
	}
	if len(text) > maxSumsBytes {
		return fmt.Errorf("it exceeds %d MiB", maxSumsBytes>>20)
	}

	if text, err = textfile.Decode(text); err != nil {
		return err
	}
	if r.entries, err = parseSums(string(text)); err != nil {
		return err
	}
	r.Version = r.entries[0].version
	return nil
}

// explain adds the location of a file to an error.
func explain(err *error, l location) {
	if *err != nil {
		*err = fmt.Errorf("cannot use %s: %w", l, *err)
	}
}

// Source returns the path, or the URL without its credentials and query.
func (r *Release) Source() string { return r.source.String() }

// PlainHTTP reports whether the release is downloaded without TLS.
func (r *Release) PlainHTTP() bool { return r.source.url != nil && r.source.url.Scheme == "http" }

// Listed returns the files that SHA256SUMS lists. Only their Arch and Format are meaningful before they are fetched.
func (r *Release) Listed() []state.UpgradeFile {
	var files []state.UpgradeFile
	for _, e := range r.entries {
		files = append(files, state.UpgradeFile{Arch: e.arch, Format: e.format, Digest: e.digest, Size: 1})
	}
	return files
}

// Fetch adds the listed files that have the Arch and Format of a wanted one to Files, or to Missing. It returns an
// error if that leaves the release without a binary.
func (r *Release) Fetch(ctx context.Context, wanted []state.UpgradeFile) error {
	for _, e := range r.entries {
		if !slices.ContainsFunc(wanted, e.matches) {
			continue
		}

		err := r.fetch(ctx, r.source.join(e.name), e)
		if errors.Is(err, fs.ErrNotExist) {
			r.Missing = append(r.Missing, e.name)
		} else if err != nil {
			return err
		}
	}

	if !slices.ContainsFunc(r.Files, func(f state.UpgradeFile) bool { return f.Format == "" }) {
		return fmt.Errorf("the release at %s lacks %s", r.source, strings.Join(r.Missing, ", "))
	}
	return nil
}

// fetch copies a file, verifies it against its entry unless that is zero, and adds it to Files.
func (r *Release) fetch(ctx context.Context, from location, e entry) (err error) {
	defer explain(&err, from)

	path, file, err := r.save(func(w io.Writer) error { return r.copy(ctx, w, from) })
	if err != nil {
		return err
	}
	if e.digest != "" && file.Digest != e.digest {
		return fmt.Errorf("it is truncated or corrupt: its checksum is %.19s, and %s lists %.19s", file.Digest,
			sumsName, e.digest)
	}

	if e.format != "" {
		file.Arch, file.Format = e.arch, e.format
	} else if path, file, err = r.binaryIn(path, file); err != nil {
		return err
	}
	if e.arch != "" && file.Arch != e.arch {
		return fmt.Errorf("it contains a binary for %s", file.Arch)
	}

	r.Files, r.paths[file.Digest] = append(r.Files, file), path
	return nil
}

// binaryIn returns the binary that a saved file is or contains, with its architecture.
func (r *Release) binaryIn(path string, file state.UpgradeFile) (string, state.UpgradeFile, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", file, err
	}
	defer f.Close()

	if strings.HasPrefix(readHead(f), gzipMagic) {
		if path, file, err = r.save(func(w io.Writer) error { return extract(w, f) }); err != nil {
			return "", file, err
		}
		if f, err = os.Open(path); err != nil {
			return "", file, err
		}
		defer f.Close()
	}

	file.Arch, err = inspect(f, file.Size)
	return path, file, err
}

func (r *Release) copy(ctx context.Context, w io.Writer, from location) error {
	body, size, err := from.open(ctx)
	if err != nil {
		return err
	}
	defer body.Close()
	if size > api.MaxUpgradeFileBytes {
		return errTooLarge
	}

	content := io.LimitReader(body, api.MaxUpgradeFileBytes+1)
	if from.url != nil && r.options.Progress != nil {
		var done func()
		content, done = r.options.Progress(from.base(), content, size)
		defer done()
	}

	n, err := io.Copy(w, content)
	if n > api.MaxUpgradeFileBytes {
		return errTooLarge
	}
	return err
}

// save writes a temporary file, and returns its path, digest and size.
func (r *Release) save(write func(io.Writer) error) (string, state.UpgradeFile, error) {
	f, err := os.CreateTemp(r.dir, "")
	if err != nil {
		return "", state.UpgradeFile{}, err
	}

	hash := sha256.New()
	err = write(io.MultiWriter(f, hash))
	size, seekErr := f.Seek(0, io.SeekCurrent)
	file := state.UpgradeFile{Digest: fmt.Sprintf("sha256:%x", hash.Sum(nil)), Size: size}
	return f.Name(), file, errors.Join(err, seekErr, f.Close())
}

// Content opens one of Files.
func (r *Release) Content(f state.UpgradeFile) (*os.File, error) {
	path, ok := r.paths[f.Digest]
	if !ok {
		return nil, fmt.Errorf("the release has no file with the digest %q", f.Digest)
	}
	return os.Open(path)
}

// Close deletes the temporary files.
func (r *Release) Close() error { return os.RemoveAll(r.dir) }
