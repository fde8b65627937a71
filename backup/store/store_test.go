package store_test

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/internal/testing/s3test"
	"github.com/drover-io/drover/internal/testing/tier"
)

func expect(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got error %v, want %v", got, want)
	}
}

func open(t *testing.T, cfg store.Config) store.Store {
	t.Helper()
	s, err := store.Open(cfg)
	expect(t, err, nil)
	return s
}

// locations has the canonical form of each text, or "" if it is invalid.
var locations = map[string]string{
	"/mnt//backup/": "/mnt/backup", "s3:S3.example.com/bucket/a/b/": "s3:https://s3.example.com/bucket/a/b",
	"s3:http://[::1]:9000/bucket": "s3:http://[::1]:9000/bucket",

	"": "", "/": "", "backup": "", "s3://bucket/prod": "", "s3:https://host": "", "s3:ftp://host/bucket": "",
	"s3:https://id:secret@host/bucket": "", "s3:host/bucket/../other": "", "s3:host/bucket?a": "", "/a\nb": "",
}

func FuzzParse(f *testing.F) {
	for text := range locations {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		l, err := store.Parse(text)
		want, known := locations[text]
		if err != nil {
			if want != "" || !errors.Is(err, store.ErrLocation) || strings.Contains(err.Error(), "secret") {
				t.Fatalf("Parse(%q): %v", text, err)
			}
			return
		}
		if known && l.String() != want {
			t.Errorf("Parse(%q) = %q, want %q", text, l, want)
		}
		if again, err := store.Parse(l.String()); again != l {
			t.Errorf("Parse(%q) = %q, %v", l, again, err)
		}
	})
}

func TestObjects(t *testing.T) {
	for _, cfg := range []store.Config{{Location: t.TempDir()}, s3test.Start(t).Config} {
		ctx, s := t.Context(), open(t, cfg)
		expect(t, store.Probe(ctx, s), nil)
		if left, err := s.List(ctx, ""); len(left) != 0 || err != nil {
			t.Errorf("%s: the probe left %v, %v", s, left, err)
		}

		_, err := store.ReadMarker(ctx, s)
		expect(t, err, fs.ErrNotExist)
		expect(t, store.WriteMarker(ctx, s, store.Marker{ClusterID: "c", Writer: "w"}), nil)
		if got, err := store.ReadMarker(ctx, s); got != (store.Marker{Format: 1, ClusterID: "c", Writer: "w"}) {
			t.Errorf("%s: marker = %v, %v", s, got, err)
		}

		expect(t, store.Write(ctx, s, "a/b/c", []byte("content")), nil)
		expect(t, store.Write(ctx, s, "ab/c", []byte("other")), nil)
		if got, err := s.List(ctx, "a"); !slices.Equal(got, []store.Object{{Name: "a/b/c", Size: 7}}) {
			t.Errorf("%s: List = %v, %v", s, got, err)
		}
		if got, err := s.Dirs(ctx, "a"); !slices.Equal(got, []string{"b"}) {
			t.Errorf("%s: Dirs = %v, %v", s, got, err)
		}
		for want, part := range map[string][2]int64{"content": {}, "c": {0, 1}, "tent": {3, 0}, "nt": {5, 9}} {
			body, size, err := s.Get(ctx, "a/b/c", part[0], part[1])
			expect(t, err, nil)
			if got, _ := io.ReadAll(body); string(got) != want || int(size) != len(want) {
				t.Errorf("%s: Get(%v) = %q, %d; want %q", s, part, got, size, want)
			}
			expect(t, body.Close(), nil)
		}
		_, _, err = s.Get(ctx, "a/b/c", 7, 1)
		expect(t, err, store.ErrRange)

		expect(t, errors.Join(s.Remove(ctx, "a/b/c"), s.Remove(ctx, "a/b/c")), nil)
		_, err = s.Size(ctx, "a/b/c")
		expect(t, err, fs.ErrNotExist)
	}
}

func TestListingOfSeveralPages(t *testing.T) {
	s := s3test.Start(t).Store(t)
	for i := range 1010 {
		expect(t, store.Write(t.Context(), s, fmt.Sprint("data/", i), []byte("x")), nil)
	}
	if got, err := s.List(t.Context(), "data"); len(got) != 1010 {
		t.Errorf("listed %d objects, %v; want 1010", len(got), err)
	}
}

func TestUnmountedDirectory(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	expect(t, store.Probe(ctx, open(t, store.Config{Location: dir + "/missing"})), store.ErrLocation)

	s := open(t, store.Config{Location: dir})
	expect(t, store.Write(ctx, s, "cluster/config", []byte("x")), store.ErrLocation)
	_, err := s.List(ctx, "cluster/snapshots")
	expect(t, err, store.ErrLocation)
	if entries, _ := os.ReadDir(dir); len(entries) != 0 {
		t.Errorf("the mount point has %v", entries)
	}
}

func TestProbeNamesTheCause(t *testing.T) {
	tier.Slow(t, "waits for the client's retries")
	server := s3test.Start(t)
	wrongKey, wrongBucket := server.Config, server.Config
	wrongKey.Credentials.AccessKeyID = "other"
	wrongBucket.Location = strings.Replace(wrongBucket.Location, "bucket", "other", 1)
	expect(t, store.Probe(t.Context(), open(t, wrongKey)), store.ErrCredentials)
	expect(t, store.Probe(t.Context(), open(t, wrongBucket)), store.ErrLocation)

	for fault, want := range map[s3test.Fault]error{
		s3test.Unreachable: store.ErrUnreachable, s3test.Full: store.ErrFull,
		s3test.Throttled: store.ErrThrottled, s3test.ReadOnly: store.ErrReadOnly,
	} {
		server.Fail(fault)
		expect(t, store.Probe(t.Context(), server.Store(t)), want)
	}
}

func TestCredentialsAreNotTakenFromTheEnvironment(t *testing.T) {
	server := s3test.Start(t)
	t.Setenv("AWS_ACCESS_KEY_ID", server.Config.Credentials.AccessKeyID)
	t.Setenv("AWS_SECRET_ACCESS_KEY", server.Config.Credentials.SecretAccessKey)
	_, err := store.Open(store.Config{Location: server.Config.Location})
	expect(t, err, store.ErrCredentials)
}

// killed ends its reader's goroutine, so nothing cleans up.
type killed struct{}

func (killed) Read([]byte) (int, error) {
	runtime.Goexit()
	return 0, nil
}

func TestRemoveIncomplete(t *testing.T) {
	ctx, s := t.Context(), open(t, store.Config{Location: t.TempDir()})
	pack := "r/data/00/" + strings.Repeat("0", 64)
	expect(t, errors.Join(store.WriteMarker(ctx, s, store.Marker{}), store.Write(ctx, s, pack, []byte("x"))), nil)
	var wg sync.WaitGroup
	wg.Go(func() { t.Error(s.Put(ctx, pack, killed{}, 1, "")) })
	wg.Wait()

	before, _ := s.List(ctx, "r")
	expect(t, store.RemoveIncomplete(ctx, s, "r"), nil)
	if after, _ := s.List(ctx, "r"); len(before) != 2 || !slices.Equal(after, []store.Object{{Name: pack, Size: 1}}) {
		t.Errorf("of %v, %v remain", before, after)
	}
}

func TestCustomCA(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})

	for cert, want := range map[string]error{"": store.ErrLocation, string(ca): fs.ErrNotExist} {
		s := open(t, store.Config{Location: "s3:" + server.URL + "/bucket", Region: "here", CACert: cert,
			Credentials: store.Credentials{AccessKeyID: "id", SecretAccessKey: "secret"}})
		_, err := s.Size(t.Context(), "object")
		expect(t, err, want)
	}
}
