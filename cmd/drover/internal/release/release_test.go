package release

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"debug/elf"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
)

const (
	amd64Archive = "drover_1.0.0_linux_amd64.tar.gz"
	arm64Archive = "drover_1.0.0_linux_arm64.tar.gz"
	amd64Package = "drover_1.0.0_linux_amd64.deb"
	page         = "<!DOCTYPE html><html>Log in</html>"
)

// executable returns an ELF file of 200 bytes with one segment.
func executable(machine elf.Machine, abi elf.OSABI) string {
	header := elf.Header64{
		Ident: [16]byte{0x7f, 'E', 'L', 'F', 2, 1, 1, byte(abi)}, Type: uint16(elf.ET_EXEC), Machine: uint16(machine),
		Version: 1, Phoff: 64, Ehsize: 64, Phentsize: 56, Phnum: 1,
	}
	b, _ := binary.Append(nil, binary.LittleEndian, header)
	b, _ = binary.Append(b, binary.LittleEndian, elf.Prog64{Type: uint32(elf.PT_LOAD), Filesz: 200})
	return string(b) + strings.Repeat("x", 200-len(b))
}

func archive(name, content string) string {
	var b bytes.Buffer
	zipped := gzip.NewWriter(&b)
	w := tar.NewWriter(zipped)
	for _, file := range [][2]string{{"LICENSE", "text"}, {name, content}} {
		_ = w.WriteHeader(&tar.Header{Name: file[0], Size: int64(len(file[1]))})
		_, _ = io.WriteString(w, file[1])
	}
	_, _ = w.Close(), zipped.Close()
	return b.String()
}

func sum(name, content string) string {
	return fmt.Sprintf("%x  %s\n", sha256.Sum256([]byte(content)), name)
}

type files map[string]string

// withSums adds the checksums of the files.
func (f files) withSums() files {
	var sums string
	for name, content := range f {
		sums += sum(name, content)
	}
	f[sumsName] = sums
	return f
}

// publish returns a directory with the files, and its URL with credentials.
func (f files) publish(t *testing.T) (dir, url string) {
	dir = t.TempDir()
	for name, content := range f {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		content, found := f[strings.TrimPrefix(r.URL.Path, "/")]
		if _, password, _ := r.BasicAuth(); !found || password != "secret" || r.URL.RawQuery != "key=secret" {
			http.NotFound(w, r)
			return
		}
		_, _ = io.WriteString(w, content)
	}))
	t.Cleanup(server.Close)
	return dir, strings.Replace(server.URL, "//", "//user:secret@", 1)
}

// describe reads a whole release, and returns its files or the error.
func describe(t *testing.T, from string, o Options) string {
	r, err := Open(t.Context(), from, o)
	if err != nil {
		return err.Error()
	}
	defer r.Close()
	if err := r.Fetch(t.Context(), r.Listed()); err != nil {
		return err.Error()
	}

	var found []string
	for _, f := range r.Files {
		if digest, err := upgrade.DigestOf(r.paths[f.Digest]); err != nil || digest != f.Digest {
			t.Errorf("%v has the digest %s: %v", f, digest, err)
		}
		found = append(found, fmt.Sprintf("%s%s:%d", f.Arch, f.Format, f.Size))
	}
	slices.Sort(found)
	return fmt.Sprintf("%s has %v, lacks %v", r.Source(), found, r.Missing)
}

func TestRead(t *testing.T) {
	amd64, arm64 := executable(elf.EM_X86_64, 0), executable(elf.EM_AARCH64, 0)
	packed := archive("drover", amd64)
	badCRC := packed[:len(packed)-8] + "crc!" + packed[len(packed)-4:]

	tests := []struct {
		name, path string
		files      files
		want       string
	}{
		{"release", "", files{amd64Archive: packed, arm64Archive: archive("./drover", arm64), amd64Package: "deb",
			"drover_1.0.0_darwin_arm64.tar.gz": ""}.withSums(), "has [amd64:200 amd64deb:3 arm64:200], lacks []"},
		{"checksums as the source", sumsName, files{amd64Archive: packed}.withSums(), "has [amd64:200]"},
		{"CRLF and binary mode", "", files{amd64Archive: packed,
			sumsName: strings.NewReplacer("  ", " *", "\n", "\r\n").Replace(sum(amd64Archive, packed))}, "[amd64:200]"},
		{"partial copy", "", files{amd64Archive: packed, sumsName: sum(amd64Archive, packed) + sum(amd64Package, "")},
			"has [amd64:200], lacks [" + amd64Package},
		{"archive", amd64Archive, files{amd64Archive: packed}, "has [amd64:200]"},
		{"binary", "f", files{"f": arm64}, "has [arm64:200]"},

		{"no checksums", "", files{amd64Archive: packed}, "SHA256SUMS: "},
		{"no file", "f", files{}, "/f: "},
		{"no archive", "", files{sumsName: sum(amd64Archive, packed)}, "lacks " + amd64Archive},
		{"only packages", "", files{amd64Package: "deb"}.withSums(), "it lists no archive"},
		{"two versions", "", files{amd64Archive: "", "drover_2.0.0_linux_amd64.deb": ""}.withSums(), "only one"},
		{"two checksums", "", files{sumsName: sum(amd64Archive, "a") + sum(amd64Archive, "b")}, "two checksums"},
		{"path in a name", "", files{sumsName: sum("../"+amd64Archive, "")}, "it lists no archive"},
		{"invalid checksums", "", files{sumsName: "\nabc  drover\n"}, "line 2 is not"},
		{"huge checksums", "", files{sumsName: strings.Repeat("\n", maxSumsBytes+1)}, "exceeds 1 MiB"},
		{"page as checksums", "", files{sumsName: page}, "HTML page"},
		{"wrong checksum", "", files{amd64Archive: packed[1:], sumsName: sum(amd64Archive, packed)}, "its checksum is"},
		{"wrong architecture", "", files{arm64Archive: packed}.withSums(), "contains a binary for amd64"},

		{"truncated archive", "f", files{"f": packed[:len(packed)/2]}, "archive is truncated"},
		{"corrupt archive", "f", files{"f": badCRC}, "archive is truncated or corrupt"},
		{"nested binary", "f", files{"f": archive("bin/drover", amd64)}, "no file named drover"},
		{"truncated binary", "f", files{"f": amd64[:199]}, "binary is truncated"},
		{"truncated header", "f", files{"f": amd64[:20]}, "binary is truncated"},
		{"FreeBSD", "f", files{"f": executable(elf.EM_X86_64, elf.ELFOSABI_FREEBSD)}, "not an executable for Linux"},
		{"unknown machine", "f", files{"f": executable(elf.EM_SPARC, 0)}, "is not supported"},
		{"deb", amd64Package, files{amd64Package: "!<arch>\ndebian-binary"}, "it is a package"},
		{"rpm", "f", files{"f": "\xed\xab\xee\xdb"}, "it is a package"},
		{"macOS", "f", files{"f": archive("drover", "\xcf\xfa\xed\xfe")}, "for macOS"},
		{"Windows", "f", files{"f": "MZ"}, "for Windows"},
		{"script", "f", files{"f": "#!/bin/sh\n"}, "it is a script"},
		{"page", "f", files{"f": page}, "HTML page"},
		{"empty", "f", files{"f": ""}, "it is empty"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			dir, url := tt.files.publish(t)
			temp := t.TempDir()
			t.Setenv("TMPDIR", temp)

			url = strings.TrimSuffix(url+"/"+tt.path, "/") + "?key=secret"
			for _, from := range []string{filepath.Join(dir, tt.path), url} {
				got := describe(t, from, Options{})
				if !strings.Contains(got, tt.want) || strings.Contains(got, "secret") {
					t.Errorf("%s: got %q, want %q", from, got, tt.want)
				}
			}
			if left, _ := os.ReadDir(temp); len(left) > 0 {
				t.Errorf("temporary files remain: %v", left)
			}
		})
	}
}

func TestFetchSkipsUnwantedFiles(t *testing.T) {
	dir, _ := files{amd64Archive: archive("drover", executable(elf.EM_X86_64, 0)), arm64Archive: "invalid"}.
		withSums().publish(t)
	r, err := Open(t.Context(), dir, Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()

	if err := r.Fetch(t.Context(), []state.UpgradeFile{{Arch: "amd64"}}); err != nil || len(r.Files) != 1 {
		t.Errorf("got %v, %v", r.Files, err)
	}
}

// transport responds to every request without a network.
type transport func(*http.Request) (*http.Response, error)

func (f transport) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

type stalledBody struct{ *http.Request }

func (b stalledBody) Read([]byte) (int, error) {
	<-b.Context().Done()
	return 0, b.Context().Err()
}

func TestFailingServers(t *testing.T) {
	redirect := func(to string) transport {
		return func(*http.Request) (*http.Response, error) {
			return &http.Response{StatusCode: http.StatusFound, Header: http.Header{"Location": {to}}}, nil
		}
	}

	tests := map[string]transport{
		"no data for 30s": func(r *http.Request) (*http.Response, error) {
			return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(stalledBody{r})}, nil
		},
		"sent no data": func(r *http.Request) (*http.Response, error) {
			_, err := stalledBody{r}.Read(nil)
			return nil, err
		},
		"exceeds 1024 MiB": func(*http.Request) (*http.Response, error) {
			return &http.Response{StatusCode: http.StatusOK, ContentLength: 2 << 30, Body: http.NoBody}, nil
		},
		"403 Forbidden": func(*http.Request) (*http.Response, error) {
			return &http.Response{StatusCode: http.StatusForbidden}, nil
		},
		"from https to http": redirect("http://example.com/?secret"),
		"too often":          redirect("/?secret"),
	}
	for want, server := range tests {
		simtime.Test(t, func(t *testing.T) {
			got := describe(t, "https://secret@example.com/"+amd64Archive+"?secret", Options{Transport: server})
			if !strings.Contains(got, want) || strings.Contains(got, "secret") {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func TestInvalidURLs(t *testing.T) {
	for _, from := range []string{"ftp://secret@example.com/", "https://user:secret/", "https:///?secret"} {
		got := describe(t, from, Options{})
		if !strings.Contains(got, "valid http") || strings.Contains(got, "secret") {
			t.Errorf("%s: got %q", from, got)
		}
	}
}

func FuzzParseSums(f *testing.F) {
	f.Add(sum(amd64Archive, "a") + sum("*"+amd64Package, "b") + "# comment\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		entries, err := parseSums(text)
		if err == nil && (len(entries) == 0 || len(entries) > upgrade.MaxFiles) {
			t.Fatalf("got %d entries", len(entries))
		}

		for _, e := range entries {
			if strings.ContainsAny(e.name, `/\`) || !state.ValidDigest(e.digest) || e.version != entries[0].version {
				t.Errorf("accepted %+v", e)
			}
		}
	})
}
