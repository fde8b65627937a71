package release

import (
	"archive/tar"
	"compress/gzip"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
)

const gzipMagic = "\x1f\x8b"

var (
	errHTML      = errors.New("it is an HTML page; use the URL from which the files are downloaded")
	errTruncated = errors.New("the binary is truncated or corrupt")
)

func isHTML(head string) bool {
	return strings.HasPrefix(http.DetectContentType([]byte(head)), "text/html")
}

// readHead returns the first bytes of a file, which identify its type.
func readHead(r io.ReaderAt) string {
	head := make([]byte, 512)
	n, _ := r.ReadAt(head, 0) // a file that cannot be read has no known type
	return string(head[:n])
}

// checkType returns an error that names the type of a file, unless that is ELF.
func checkType(head string) error {
	startsWith := func(magics ...string) bool {
		return slices.ContainsFunc(magics, func(m string) bool { return strings.HasPrefix(head, m) })
	}

	switch {
	case startsWith(elf.ELFMAG):
		return nil
	case head == "":
		return errors.New("it is empty")
	case startsWith("!<arch>\n", "\xed\xab\xee\xdb"):
		return errors.New("it is a package, which cannot be used alone; use the directory or URL of its release, " +
			"which also has " + sumsName + " and the archives")
	case startsWith("\xcf\xfa\xed\xfe", "\xca\xfe\xba\xbe"):
		return errors.New("it is a binary for macOS; agents need the one for Linux")
	case startsWith("MZ"):
		return errors.New("it is a binary for Windows; agents need the one for Linux")
	case startsWith("#!"):
		return errors.New("it is a script, not a binary for Linux")
	case isHTML(head):
		return errHTML
	}
	return errors.New("it is neither a binary for Linux nor a .tar.gz archive of one")
}

// inspect returns the architecture of a complete executable for Linux, as in GOARCH.
func inspect(r io.ReaderAt, size int64) (string, error) {
	if err := checkType(readHead(r)); err != nil {
		return "", err
	}
	f, err := elf.NewFile(r)
	if err != nil {
		return "", errTruncated
	}

	exceeds := func(offset, length uint64) bool { return offset > uint64(size) || length > uint64(size)-offset }
	cutSegment := func(p *elf.Prog) bool { return exceeds(p.Off, p.Filesz) }
	cutSection := func(s *elf.Section) bool { return s.Type != elf.SHT_NOBITS && exceeds(s.Offset, s.FileSize) }
	executable := f.Type == elf.ET_EXEC || f.Type == elf.ET_DYN
	forLinux := f.OSABI == elf.ELFOSABI_NONE || f.OSABI == elf.ELFOSABI_LINUX
	arch := map[elf.Machine]string{
		elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64", elf.EM_386: "386", elf.EM_ARM: "arm",
		elf.EM_RISCV: "riscv64", elf.EM_PPC64: "ppc64le", elf.EM_S390: "s390x", elf.EM_LOONGARCH: "loong64",
	}[f.Machine]

	switch {
	case slices.ContainsFunc(f.Progs, cutSegment) || slices.ContainsFunc(f.Sections, cutSection):
		return "", errTruncated
	case !executable || !forLinux:
		return "", errors.New("it is not an executable for Linux")
	case arch == "":
		return "", fmt.Errorf("its architecture %s is not supported", f.Machine)
	}
	return arch, nil
}

// extract copies the top-level file drover of a .tar.gz archive to w.
func extract(w io.Writer, archive io.Reader) error {
	unzipped, err := gzip.NewReader(archive)
	if err != nil {
		return damaged(err)
	}

	content := io.LimitReader(unzipped, 2*api.MaxUpgradeFileBytes)
	for files := tar.NewReader(content); ; {
		h, err := files.Next()
		switch {
		case errors.Is(err, io.EOF):
			return errors.New("the archive has no file named drover at its top level")
		case err != nil:
			return damaged(err)
		case path.Clean(h.Name) != "drover" || h.Typeflag != tar.TypeReg:
			continue
		case h.Size > api.MaxUpgradeFileBytes:
			return errTooLarge
		}

		if _, err := io.Copy(w, files); err != nil {
			return damaged(err)
		}
		_, err = io.Copy(io.Discard, content) // gzip's checksum is at the end
		return damaged(err)
	}
}

// damaged explains an error from reading an archive. It returns nil and errors of the file system unchanged.
func damaged(err error) error {
	if err == nil || errors.As(err, new(*fs.PathError)) {
		return err
	}
	return fmt.Errorf("the archive is truncated or corrupt: %w", err)
}
