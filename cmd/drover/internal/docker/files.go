package docker

import (
	"archive/tar"
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const (
	// ReaderLabel marks the containers through which a Source is read. Its value is Source.Project.
	ReaderLabel = "drover.move.reader"

	emptyImage = "drover.local/move:1"
	mountPoint = "/drover-from"
	bufferSize = 256 << 10

	createAttempts = 3

	// notOfProject overrides the label that a container would inherit from an image that Compose has built.
	notOfProject = "com.docker.compose.project="
)

// Source is a volume, or a path on the engine's machine.
type Source struct {
	Project string // for which it is read
	Volume  string // "" for a path
	Path    string // for a volume, its directory, or "" if a driver mounts it
}

// String returns "volume NAME" or the path.
func (s Source) String() string {
	if id, err := hex.DecodeString(s.Volume); err == nil && len(id) == sha256.Size {
		return fmt.Sprintf("anonymous volume %.12s", s.Volume)
	}
	if s.Volume != "" {
		return "volume " + s.Volume
	}
	return s.Path
}

// mount returns the value of --mount, which is a line of CSV.
func (s Source) mount() string {
	if s.Volume != "" {
		return "type=volume,readonly,volume-nocopy,dst=" + mountPoint + ",src=" + s.Volume
	}
	return `type=bind,readonly,dst=` + mountPoint + `,"src=` + strings.ReplaceAll(s.Path, `"`, `""`) + `"`
}

// Contents tells what a Source is.
type Contents struct {
	IsFile bool
	Empty  bool // it is a directory without entries
}

// reader gives access to a Source.
type reader struct {
	container string
	dir       string // where this process can read the same directory, or ""
}

// CreateNote stores labels in the engine, as a container that is never started. It fails if the name is taken.
func (e *Engine) CreateNote(ctx context.Context, name string, labels map[string]string) (id string, err error) {
	flags := []string{"--name", name}
	for key, value := range labels {
		flags = append(flags, "--label", key+"="+value)
	}
	return e.create(ctx, flags...)
}

func (e *Engine) create(ctx context.Context, flags ...string) (id string, err error) {
	// The engine would finish a canceled request, and the caller would not know of the container.
	lasting := context.WithoutCancel(ctx)
	args := slices.Concat([]string{"create", "--network", "none"}, flags, []string{emptyImage, "/none"})

	// The move of another project may delete the image in between.
	for range createAttempts {
		if err := e.ensureImage(ctx); err != nil {
			return "", err
		}
		if id, err = e.output(lasting, args...); err == nil {
			break
		}

		e.image.Lock()
		e.hasImage = false
		e.image.Unlock()
	}
	return id, err
}

// ensureImage creates an image without files. One of the project's could have a VOLUME, or be deleted.
func (e *Engine) ensureImage(ctx context.Context) error {
	e.image.Lock()
	defer e.image.Unlock()
	if e.hasImage {
		return nil
	}

	img, err := e.Image(ctx, emptyImage)
	if e.hasImage = img != nil; e.hasImage || err != nil {
		return err
	}

	var layer bytes.Buffer
	archive := tar.NewWriter(&layer)
	err = archive.WriteHeader(&tar.Header{Name: "tmp/", Typeflag: tar.TypeDir, Mode: 0o755})
	if err := cmp.Or(err, archive.Close()); err != nil {
		return err
	}
	return e.run(ctx, &layer, nil, "import", "-", emptyImage)
}

// readerOf returns the reader of a source. Each has its own container, because the engine reads only one path of a
// container at a time, and includes the mounts below it.
func (e *Engine) readerOf(ctx context.Context, s Source) (*reader, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if r := e.readers[s]; r != nil {
		return r, nil
	}

	info, err := e.info(ctx)
	if err != nil {
		return nil, err
	}
	id, err := e.create(ctx, "--label", ReaderLabel+"="+s.Project, "--mount", s.mount())
	if err != nil {
		return nil, err
	}

	e.readers[s] = &reader{container: id, dir: directPath(info, id, s)}
	return e.readers[s], nil
}

// directPath returns the directory of a source if this process sees the same files and owners as the engine's
// containers. Reading it is faster than `docker cp`, and keeps extended attributes and ACLs.
func directPath(info Info, container string, s Source) string {
	shiftsOwners := slices.ContainsFunc(info.SecurityOptions, func(option string) bool {
		return strings.HasPrefix(option, "name=userns") || strings.HasPrefix(option, "name=rootless")
	})
	if !canExport || info.BootID == "" || os.Geteuid() != 0 || shiftsOwners || s.Path == "" {
		return ""
	}

	// The container is new, so its directory shows that this is the engine's file system.
	if _, err := os.Stat(filepath.Join(info.DockerRootDir, "containers", container)); err != nil {
		return ""
	}
	dir, _ := filepath.EvalSymlinks(s.Path) // "" fails below
	if found, err := os.Stat(dir); err != nil || !found.IsDir() {
		return ""
	}
	return dir
}

// Release deletes the containers through which sources were read. A later call creates them again.
func (e *Engine) Release(ctx context.Context) error {
	e.mu.Lock()
	defer e.mu.Unlock()

	var ids []string
	for _, r := range e.readers {
		ids = append(ids, r.container)
	}
	if len(ids) == 0 {
		return nil
	}
	clear(e.readers)
	err := e.Remove(ctx, ids)

	e.image.Lock()
	defer e.image.Unlock()
	e.hasImage = false
	_ = e.run(ctx, nil, nil, "rmi", emptyImage) // it stays while another container has it
	return err
}

var errEnough = errors.New("enough has been read")

// Peek tells what a source is, and prepares Archive. It fails for a path that does not exist.
func (e *Engine) Peek(ctx context.Context, s Source) (Contents, error) {
	r, err := e.readerOf(ctx, s)
	if err != nil {
		return Contents{}, err
	}

	contents := Contents{Empty: true}
	err = e.walk(ctx, r, func(h *tar.Header, _ io.Reader) error {
		if h.Name == "." && h.Typeflag == tar.TypeDir {
			return nil
		}
		contents = Contents{IsFile: h.Name == "."}
		return errEnough
	})
	if errors.Is(err, errEnough) {
		err = nil
	}
	return contents, err
}

// Size returns the bytes that a source takes on disk, while it may be in use. It may stop counting above limit. images
// are those in which it looks for `du`.
func (e *Engine) Size(ctx context.Context, s Source, images []string, limit int64) (size int64, err error) {
	r, err := e.readerOf(ctx, s)
	if err != nil {
		return 0, err
	}
	if r.dir != "" {
		return diskUsage(ctx, r.dir)
	}

	for _, image := range images {
		if _, failed := e.lacksDu.Load(image); failed {
			continue
		}

		// du also fails if a file is deleted meanwhile, but then it prints a sum.
		out, _ := e.output(ctx, "run", "--rm", "--network", "none", "--read-only", "--no-healthcheck", "--user", "0:0",
			"--label", notOfProject, "--mount", s.mount(), "--entrypoint", "du", image, "-sk", mountPoint)
		if kib, err := strconv.ParseInt(strings.TrimSuffix(out, "\t"+mountPoint), 10, 64); err == nil {
			return kib << 10, nil
		}
		e.lacksDu.Store(image, true)
	}

	err = e.walk(ctx, r, func(h *tar.Header, content io.Reader) error {
		n, err := countData(content)
		if size += n; size > limit {
			return errEnough
		}
		return err
	})
	if errors.Is(err, errEnough) {
		err = nil
	}
	return size, err
}

// countData returns the size of the blocks that are not all zeros, because a volume stores the others as holes.
func countData(r io.Reader) (size int64, err error) {
	var block, zeros [4096]byte
	for {
		n, err := io.ReadFull(r, block[:])
		if !bytes.Equal(block[:n], zeros[:n]) {
			size += int64(len(block))
		}

		// The reader of an archive repeats its own error for the next entry.
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return size, nil
		} else if err != nil {
			return size, err
		}
	}
}

func diskUsage(ctx context.Context, dir string) (size int64, err error) {
	seen := map[[2]uint64]bool{}
	err = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = d.Info()
		}
		if errors.Is(err, fs.ErrNotExist) { // a container has just deleted it
			return nil
		} else if err != nil {
			return err
		}

		size += usedBytes(info, seen)
		return ctx.Err()
	})
	return size, err
}

// Archive writes a source as a tar archive in which "." is the directory or the file itself. It omits sockets and
// devices. After an error the archive has no trailer.
func (e *Engine) Archive(ctx context.Context, s Source, w io.Writer) error {
	r, err := e.readerOf(ctx, s)
	if err != nil {
		return err
	}
	if r.dir != "" {
		return export(ctx, r.dir, w)
	}

	buffered, buffer := bufio.NewWriterSize(w, bufferSize), make([]byte, bufferSize)
	archive := tar.NewWriter(buffered)
	err = e.walk(ctx, r, func(h *tar.Header, content io.Reader) error {
		if h.Typeflag == tar.TypeChar || h.Typeflag == tar.TypeBlock {
			return nil
		}
		if err := archive.WriteHeader(h); err != nil {
			return err
		}
		_, err := io.CopyBuffer(archive, content, buffer)
		return err
	})
	if err != nil {
		return err
	}
	return cmp.Or(archive.Close(), buffered.Flush())
}

// walk calls visit for the entries that `docker cp` sends, with names relative to the source.
func (e *Engine) walk(ctx context.Context, r *reader, visit func(*tar.Header, io.Reader) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	from, to, err := os.Pipe()
	if err != nil {
		return err
	}
	defer from.Close() // read-only

	ran := make(chan error, 1)
	go func() { // ends with the program
		defer to.Close()
		ran <- e.run(ctx, nil, to, "cp", r.container+":"+mountPoint, "-")
	}()

	stream := &endReader{Reader: bufio.NewReaderSize(from, bufferSize)}
	if err = walkArchive(stream, visit); err == nil {
		_, err = io.Copy(io.Discard, stream)
	}
	if err != nil && !stream.ended {
		cancel()
		<-ran
		return err
	}
	return cmp.Or(<-ran, err) // the program knows why its output has ended early
}

// endReader notes whether its input has ended.
type endReader struct {
	io.Reader
	ended bool
}

func (r *endReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.ended = r.ended || errors.Is(err, io.EOF)
	return n, err
}

// walkArchive is walk for the program's output. It requires the trailer, which package tar does not.
func walkArchive(stream *endReader, visit func(*tar.Header, io.Reader) error) error {
	relative := func(name string) string {
		_, rest, _ := strings.Cut(strings.TrimSuffix(name, "/"), "/")
		return cmp.Or(rest, ".")
	}

	for archive := tar.NewReader(stream); ; {
		h, err := archive.Next()
		switch {
		case errors.Is(err, io.EOF) && stream.ended:
			return fmt.Errorf("`docker cp` has sent an incomplete archive: %w", io.ErrUnexpectedEOF)
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("read the archive of `docker cp`: %w", err)
		}

		h.Name, h.Format = relative(h.Name), tar.FormatPAX
		if h.Typeflag == tar.TypeLink {
			h.Linkname = relative(h.Linkname)
		}
		if err := visit(h, archive); err != nil {
			return err
		}
	}
}
