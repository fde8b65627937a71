package artifacts_test

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/artifacts"
	"github.com/drover-io/drover/state"
)

// entry is one entry of a test archive.
type entry struct {
	name, text, link string
	kind             byte
}

func tarball(t *testing.T, entries ...entry) []byte {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, e := range entries {
		h := tar.Header{Name: e.name, Typeflag: e.kind, Linkname: e.link, Size: int64(len(e.text)), Mode: 0o755,
			ModTime: time.Unix(1_700_000_000, 0)}
		if err := errors.Join(w.WriteHeader(&h), write(w, e.text)); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func write(w interface{ Write([]byte) (int, error) }, text string) error {
	_, err := w.Write([]byte(text))
	return err
}

func gzipped(t *testing.T, data []byte) []byte {
	t.Helper()
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	if err := errors.Join(write(w, string(data)), w.Close()); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func zipped(t *testing.T, names ...string) []byte {
	t.Helper()
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for _, name := range names {
		h := &zip.FileHeader{Name: name}
		h.SetMode(0o755)
		text := "#!" + name
		if file, target, ok := strings.Cut(name, " -> "); ok {
			h.Name, text = file, target
			h.SetMode(fs.ModeSymlink | 0o777)
		}
		f, err := w.CreateHeader(h)
		if err = errors.Join(err, write(f, text)); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// get fetches an artifact into a temporary directory, as the agent does.
func get(t *testing.T, d runtime.Download) (string, error) {
	t.Helper()
	if d.Mode == "" {
		d.Mode = state.ArtifactAny
	}
	dir := t.TempDir()
	if os.Geteuid() == 0 {
		if err := os.Chown(dir, runtime.DownloadUser, runtime.DownloadUser); err != nil {
			t.Fatal(err)
		}
	}
	err := artifacts.NewBudget().Get(t.Context(), dir, d)
	return filepath.Join(dir, runtime.Fetched), err
}

// listFiles describes the files at or below a path: each name with its permissions and content, or its link target.
func listFiles(t *testing.T, top string) string {
	t.Helper()
	var all []string
	err := filepath.WalkDir(top, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() && e.Name() != ".git" {
			return err
		}
		if e.Name() == ".git" {
			return fs.SkipDir
		}
		name, _ := filepath.Rel(top, path)
		if target, err := os.Readlink(path); err == nil {
			all = append(all, name+" -> "+target)
			return nil
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		text, err := os.ReadFile(path)
		all = append(all, fmt.Sprintf("%s %o %s", name, info.Mode().Perm(), text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(all, "\n")
}

func sum(data []byte) string {
	s := sha256.Sum256(data)
	return hex.EncodeToString(s[:])
}

// serve serves files by path on loopback and returns the base URL.
func serve(t *testing.T, files map[string][]byte) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		data, ok := files[strings.TrimPrefix(r.URL.Path, "/")]
		if !ok {
			http.NotFound(w, r)
			return
		}
		_, _ = w.Write(data)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func TestFilesAndArchives(t *testing.T) {
	app := tarball(t, entry{name: "./bin/app", text: "#!x", kind: tar.TypeReg}, entry{name: "lib/", kind: tar.TypeDir},
		entry{name: "bin/same", link: "bin/app", kind: tar.TypeLink},
		entry{name: "current", link: "bin/../bin/app", kind: tar.TypeSymlink})
	var asXZ, asZst bytes.Buffer
	x, err := xz.NewWriter(&asXZ)
	if err == nil {
		err = errors.Join(write(x, string(app)), x.Close())
	}
	z, zerr := zstd.NewWriter(&asZst)
	if err = errors.Join(err, zerr, write(z, string(app)), z.Close()); err != nil {
		t.Fatal(err)
	}
	files := map[string][]byte{"app.tar.gz": gzipped(t, app), "app.txz": asXZ.Bytes(), "app.tar.zst": asZst.Bytes(),
		"app.zip": zipped(t, "a/tool", "a/link -> tool"), "one.zip": zipped(t, "tool"), "conf": []byte("x=1"),
		"run": []byte("#!/bin/sh"), "log.gz": gzipped(t, []byte("log"))}
	files["download"] = files["app.tar.gz"]
	files["SHA256SUMS"] = fmt.Appendf(nil, "%s  other\n%s *conf\n", sum(nil), sum(files["conf"]))
	baseURL := serve(t, files) + "/"
	const unpacked = "bin/app 755 #!x\nbin/same 755 #!x\ncurrent -> bin/../bin/app"
	for _, c := range []struct {
		source, mode string
		options      map[string]string
		want         string
	}{
		{source: "conf", want: "conf 644 x=1"},
		{source: "run", want: "run 755 #!/bin/sh"},
		{source: "conf", mode: state.ArtifactFile, want: ". 644 x=1"},
		{source: "conf?filename=app.conf", want: "app.conf 644 x=1"},
		{source: "app.tar.gz", want: unpacked},
		{source: "app.txz", mode: state.ArtifactDir, want: unpacked},
		{source: "app.tar.zst", want: unpacked},
		{source: "app.tar.gz//bin", want: "app 755 #!x\nsame 755 #!x"},
		{source: "app.zip//*", want: "link -> tool\ntool 755 #!a/tool"},
		{source: "app.tar.gz//b*/a*", want: "app 755 #!x"},
		{source: "download//bin?archive=tgz", want: "app 755 #!x\nsame 755 #!x"},
		{source: "app.tar.gz//current", mode: state.ArtifactFile, want: ". 755 #!x"},
		{source: "app.zip", want: "a/link -> tool\na/tool 755 #!a/tool"},
		{source: "one.zip", mode: state.ArtifactFile, want: ". 755 #!tool"},
		{source: "log.gz", want: "log 644 log"},
		{source: "log.gz?archive=false&filename=x", want: "x 644 " + string(files["log.gz"])},
		{source: "conf", options: map[string]string{"checksum": "sha256:" + sum(files["conf"])}, want: "conf 644 x=1"},
		{source: "conf?checksum=file:" + baseURL + "SHA256SUMS", want: "conf 644 x=1"},
	} {
		t.Run(c.source+" "+c.mode, func(t *testing.T) {
			got, err := get(t, runtime.Download{Source: baseURL + c.source, Mode: c.mode, Options: c.options})
			if err != nil {
				t.Fatal(err)
			}
			if got := listFiles(t, got); got != c.want {
				t.Errorf("got:\n%s\nwant:\n%s", got, c.want)
			}
		})
	}
}

func TestErrorMessages(t *testing.T) {
	file := func(e entry) []byte { return tarball(t, entry{name: "ok", kind: tar.TypeReg}, e) }
	baseURL := serve(t, map[string][]byte{
		"dots.tar":     file(entry{name: "../evil", kind: tar.TypeReg}),
		"absolute.tar": file(entry{name: "/etc/evil", kind: tar.TypeReg}),
		"link.tar":     file(entry{name: "a/l", link: "../../evil", kind: tar.TypeSymlink}),
		"round.tar": tarball(t, entry{name: "p/q/s", link: "../..", kind: tar.TypeSymlink},
			entry{name: "t", link: "p/q/s/../evil", kind: tar.TypeSymlink}),
		"through.tar": tarball(t, entry{name: "out", link: "/var", kind: tar.TypeSymlink},
			entry{name: "out/evil", kind: tar.TypeReg}),
		"hard.tar":   file(entry{name: "l", link: "../evil", kind: tar.TypeLink}),
		"device.tar": file(entry{name: "null", kind: tar.TypeChar}),
		"link.zip":   zipped(t, "l -> /etc/passwd"), "dots.zip": zipped(t, "../evil"),
		"text.tar.gz": []byte("<html>"), "cut.tar": file(entry{name: "x", kind: tar.TypeReg, text: "long"})[:1026],
		"two.zip": zipped(t, "a", "b"), "conf": []byte("x=1"),
	}) + "/"
	for _, c := range []struct {
		source, mode, want string
		retryable          bool // the error is retryable
	}{
		{source: "dots.tar", want: `"../evil" points outside the archive`},
		{source: "absolute.tar", want: `"/etc/evil" points outside the archive`},
		{source: "link.tar", want: `link "a/l" points outside the artifact, to "../../evil"`},
		{source: "round.tar", want: `link "t" points outside the artifact, to "p/q/s/../evil"`},
		{source: "through.tar", want: `"out/evil" points outside the archive through a symlink`},
		{source: "hard.tar", want: `"l" points outside the archive, to "../evil"`},
		{source: "device.tar", want: `"null" is not a regular file, directory or link`},
		{source: "link.zip", want: `link "l" points outside the artifact, to "/etc/passwd"`},
		{source: "dots.zip", want: `"../evil" points outside the archive`},
		{source: "text.tar.gz", retryable: true, want: "is truncated or has a different format"},
		{source: "cut.tar", retryable: true, want: "is truncated or has a different format"},
		{source: "two.zip", mode: state.ArtifactFile, want: `mode is "file", but the artifact is not a single file`},
		{source: "two.zip//*", want: `* matches 2 paths in the artifact, such as "a" and "b"`},
		{source: "two.zip//[", want: "[ is not a valid glob pattern"},
		{source: "two.zip//c", want: "c does not exist in the artifact"},
		{source: "conf", mode: state.ArtifactDir, want: `the artifact is a single file, but mode is "dir"`},
		{source: "gone", retryable: true, want: "responded with 404 Not Found: check the source URL"},
		{source: "conf?checksum=sha256:" + sum(nil), retryable: true, want: "checksum mismatch: got sha256:" +
			sum([]byte("x=1"))},
		{source: "conf?checksum=file:" + baseURL + "two.zip", retryable: true, want: "no checksum found for conf"},
	} {
		t.Run(c.source+" "+c.mode, func(t *testing.T) {
			_, err := get(t, runtime.Download{Source: baseURL + c.source, Mode: c.mode})
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %s", err, c.want)
			}
			if errors.Is(err, runtime.ErrNotRetryable) == c.retryable {
				t.Errorf("want retryable = %t, got %v", c.retryable, err)
			}
		})
	}
}

// TestHeadersNotSentAfterRedirect redirects a download to another server, as release hosts do.
func TestHeadersNotSentAfterRedirect(t *testing.T) {
	var seen []string
	record := func(w http.ResponseWriter, r *http.Request) {
		seen = append(seen, r.Header.Get("X-Token"))
		http.Error(w, "no", http.StatusForbidden)
	}
	second := httptest.NewServer(http.HandlerFunc(record))
	defer second.Close()
	first := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		seen = append(seen, r.Header.Get("X-Token"))
		http.Redirect(w, r, second.URL+"/x?signature=s3cret", http.StatusFound)
	}))
	defer first.Close()
	_, err := get(t, runtime.Download{Source: first.URL + "/app", Headers: map[string]string{"X-Token": "t0ken"}})
	if want := []string{"t0ken", ""}; !slices.Equal(seen, want) {
		t.Errorf("the servers saw %q, want %q", seen, want)
	}
	if err == nil || !strings.Contains(err.Error(), "403 Forbidden") || strings.Contains(err.Error(), "s3cret") {
		t.Errorf("got %v", err)
	}
}

// TestDownloadIsUnprivileged inspects the download process while it waits for its server.
func TestDownloadIsUnprivileged(t *testing.T) {
	need.Root(t)
	requested, status := make(chan struct{}), make(chan string, 1)
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		out, err := exec.Command("pgrep", "-P", fmt.Sprint(os.Getpid())).Output()
		if err != nil {
			t.Error(err)
		}
		for pid := range strings.FieldsSeq(string(out)) {
			text, _ := os.ReadFile("/proc/" + pid + "/status")
			if line, _ := os.ReadFile("/proc/" + pid + "/cmdline"); bytes.Contains(line, []byte(artifacts.Command)) {
				status <- string(text)
			}
		}
		close(requested)
		<-r.Context().Done() // until the download is canceled
	}))
	defer s.Close()
	dir := t.TempDir()
	if err := os.Chown(dir, runtime.DownloadUser, runtime.DownloadUser); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan error, 1)
	go func() {
		done <- artifacts.NewBudget().Get(ctx, dir, runtime.Download{Source: s.URL + "/x", Mode: state.ArtifactAny})
	}()
	select {
	case <-requested:
	case err := <-done:
		t.Fatal(err)
	}
	cancel()
	if err := <-done; !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	got := <-status
	for _, want := range []string{"Uid:\t65534\t65534\t65534\t65534", "CapEff:\t0000000000000000", "NoNewPrivs:\t1"} {
		if !strings.Contains(got, want) {
			t.Errorf("want %q in\n%s", want, got)
		}
	}
}

// TestDownloadExitsWithAgent closes the process's standard input, as the agent's death does.
func TestDownloadExitsWithAgent(t *testing.T) {
	requested := make(chan struct{})
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		close(requested)
		<-r.Context().Done()
	}))
	defer s.Close()
	cmd := exec.Command("/proc/self/exe", artifacts.Command, "get")
	cmd.Dir = t.TempDir()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	in, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err == nil {
		err = write(in, `{"Source": "`+s.URL+`/x", "Mode": "any"}`)
	}
	if err != nil {
		t.Fatal(err)
	}
	<-requested
	if err := in.Close(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err == nil || err.Error() != "signal: killed" {
		t.Errorf("got %v", err)
	}
}
