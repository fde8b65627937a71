package containerd

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/drover-io/drover/internal/testing/image"
)

// stubRegistry is a read-only registry that supports open ranges and records its requests. It serves one image,
// t/probe:1.
type stubRegistry struct {
	host string
	img  v1.Image

	mu       sync.Mutex
	files    map[string]stubFile // by path below /v2/t/probe
	requests []stubRequest
}

type stubFile struct {
	kind string
	data []byte
}

type stubRequest struct {
	target    string // method and path
	auth      string
	byteRange string // the Range header
}

// newStubRegistry starts a registry that serves img through wrap, which may inject faults.
func newStubRegistry(t *testing.T, img v1.Image, wrap func(http.Handler) http.Handler) *stubRegistry {
	t.Helper()
	s := &stubRegistry{files: map[string]stubFile{}}
	s.publish(t, img)
	srv := httptest.NewServer(s.record(wrap(http.HandlerFunc(s.serve))))
	t.Cleanup(srv.Close)
	s.host = strings.TrimPrefix(srv.URL, "http://")
	return s
}

// publish stores an image under the tags 1 and latest.
func (s *stubRegistry) publish(t *testing.T, img v1.Image) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	manifest, err := img.RawManifest()
	must(err)
	kind, err := img.MediaType()
	must(err)
	config, err := img.RawConfigFile()
	must(err)
	layers, err := img.Layers()
	must(err)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.img = img
	s.files["/manifests/1"] = stubFile{string(kind), manifest}
	s.files["/manifests/latest"] = s.files["/manifests/1"]
	s.files[fmt.Sprintf("/manifests/sha256:%x", sha256.Sum256(manifest))] = s.files["/manifests/1"]
	s.files[fmt.Sprintf("/blobs/sha256:%x", sha256.Sum256(config))] = stubFile{"", config}
	for _, l := range layers {
		r, err := l.Compressed()
		must(err)
		data, err := io.ReadAll(r)
		must(err)
		s.files[fmt.Sprintf("/blobs/sha256:%x", sha256.Sum256(data))] = stubFile{"", data}
	}
}

func (s *stubRegistry) name() string { return s.host + "/t/probe:1" }

func (s *stubRegistry) digest(t *testing.T) string {
	t.Helper()
	d, err := s.img.Digest()
	if err != nil {
		t.Fatal(err)
	}
	return d.String()
}

func (s *stubRegistry) serve(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	f, ok := s.files[strings.TrimPrefix(r.URL.Path, "/v2/t/probe")]
	s.mu.Unlock()
	if !ok {
		w.WriteHeader(http.StatusNotFound)
		return
	}
	kind := f.kind
	if kind == "" {
		kind = "application/octet-stream"
	}
	w.Header().Set("Content-Type", kind)
	w.Header().Set("Docker-Content-Digest", fmt.Sprintf("sha256:%x", sha256.Sum256(f.data)))
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(f.data))
}

func (s *stubRegistry) record(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		s.requests = append(s.requests, stubRequest{r.Method + " " + r.URL.Path, r.Header.Get("Authorization"),
			r.Header.Get("Range")})
		s.mu.Unlock()
		next.ServeHTTP(w, r)
	})
}

// requestsTo returns the requests whose method and path contain part.
func (s *stubRegistry) requestsTo(part string) []stubRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.requests), func(v stubRequest) bool {
		return !strings.Contains(v.target, part)
	})
}

// randomImage builds an image with a random layer, which does not compress and which no other test has.
func randomImage(t *testing.T, seed string, size int) v1.Image {
	t.Helper()
	prog := t.TempDir() + "/prog"
	writeTestFile(t, prog, "not really a program")
	noise := make([]byte, size)
	_, _ = rand.NewChaCha8(sha256.Sum256([]byte(t.Name() + seed))).Read(noise) // never fails
	img, err := image.Build(prog, image.Config{Files: map[string]string{"/etc/noise": string(noise)}})
	if err != nil {
		t.Fatal(err)
	}
	return img
}

// failWith responds with status to the first n requests that match.
func failWith(n *countdown, status int, match func(*http.Request) bool) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if match(r) && n.take() {
				w.WriteHeader(status)
				return
			}
			next.ServeHTTP(w, r)
		})
	}
}

func isLayer(r *http.Request, img v1.Image) bool {
	layers, err := img.Layers()
	if err != nil || len(layers) == 0 {
		return false
	}
	d, err := layers[len(layers)-1].Digest()
	return err == nil && strings.HasSuffix(r.URL.Path, "/blobs/"+d.String())
}
