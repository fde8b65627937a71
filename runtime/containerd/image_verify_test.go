package containerd

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/opencontainers/go-digest"
)

var (
	bankLogin   = imageUse{tenant: "bank/7", password: "secret", works: true}
	shopRefused = imageUse{tenant: "shop/8"}
	shopAllowed = imageUse{tenant: "shop/8", works: true}
)

// twoRepositories serves img as t/probe with authentication, and as t/open without, except for the requests that
// withhold selects.
func twoRepositories(t *testing.T, img v1.Image, withhold func(*http.Request) bool) (s *stubRegistry, open string) {
	s = newStubRegistry(t, img, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			rest, isOpen := strings.CutPrefix(r.URL.Path, "/v2/t/open/")
			_, password, _ := r.BasicAuth()
			switch {
			case isOpen && withhold(r):
				w.WriteHeader(http.StatusNotFound)
			case isOpen || password == "secret":
				if isOpen {
					r.URL.Path = "/v2/t/probe/" + rest
				}
				next.ServeHTTP(w, r)
			default:
				w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
				w.WriteHeader(http.StatusUnauthorized)
			}
		})
	})
	return s, s.host + "/t/open:1"
}

func manifestOf(t *testing.T, img v1.Image) *v1.Manifest {
	t.Helper()
	m, err := img.Manifest()
	if err != nil {
		t.Fatal(err)
	}
	return m.DeepCopy()
}

func isConfig(t *testing.T, img v1.Image) func(*http.Request) bool {
	config := manifestOf(t, img).Config.Digest.String()
	return func(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, config) }
}

// testWithheldBlobs tests a repository, in the same or another registry, that names a cached private image but lacks
// one of its blobs.
func testWithheldBlobs(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	for _, part := range []string{"manifest", "config", "layer"} {
		img := randomImage(t, part, 1000)
		withhold := map[string]func(*http.Request) bool{
			"manifest": func(r *http.Request) bool { return r.Method == http.MethodGet && !isBlob(r) },
			"config":   isConfig(t, img),
			"layer":    func(r *http.Request) bool { return isLayer(r, img) },
		}[part]
		private, sameRegistry := twoRepositories(t, img, withhold)
		_, otherRegistry := twoRepositories(t, img, withhold)
		tryImage(t, d, private.name(), bankLogin)
		for _, name := range []string{sameRegistry, otherRegistry} {
			tryImage(t, d, name, shopRefused, shopRefused, imageUse{tenant: "shop/8", inherited: true})
		}
		// The content outlives the image's name until containerd collects it.
		s, ctx, err := d.session(t.Context())
		if err == nil {
			err = s.ImageService().Delete(ctx, private.name())
		}
		if err != nil {
			t.Fatal(err)
		}
		tryImage(t, d, sameRegistry, shopRefused)
		tryImage(t, d, private.name(), bankLogin)
		tryImage(t, d, newStubRegistry(t, img, noFaults).name(), shopAllowed)
	}
}

// testFalseLayer tests a registry that delivers every blob, but whose config lists a private layer in place of its own.
func testFalseLayer(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	private, _ := privateRegistry(t)
	tryImage(t, d, private.name(), bankLogin)
	own := newStubRegistry(t, randomImage(t, "own", 1000), noFaults)
	m := manifestOf(t, own.img)
	config, err := private.img.RawConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	m.Config = manifestOf(t, private.img).Config
	manifest, err := json.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	own.mu.Lock()
	own.files["/blobs/"+m.Config.Digest.String()] = stubFile{"", config}
	own.files["/manifests/1"] = stubFile{string(m.MediaType), manifest}
	own.files["/manifests/"+digest.FromBytes(manifest).String()] = own.files["/manifests/1"]
	own.mu.Unlock()
	tryImage(t, d, own.name(), shopRefused, shopRefused)
}

// testPrivateConfig tests a private image that only adds environment variables to a public one.
func testPrivateConfig(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	base := randomImage(t, "", 1000)
	img, err := mutate.Config(base, v1.Config{Env: []string{"KEY=canary"}})
	if err != nil {
		t.Fatal(err)
	}
	private, open := twoRepositories(t, img, isConfig(t, img))
	tryImage(t, d, newStubRegistry(t, base, noFaults).name(), shopAllowed)
	tryImage(t, d, private.name(), bankLogin)
	tryImage(t, d, open, shopRefused)
	if got := private.requestsTo(manifestOf(t, base).Layers[0].Digest.String()); len(got) > 0 {
		t.Errorf("a public layer was downloaded again: %v", got)
	}
}

// testNotMadePublic checks that a private image does not become public when its owner anonymously pulls a name that
// only refers to it.
func testNotMadePublic(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	private, open := twoRepositories(t, randomImage(t, "", 1000), isBlob)
	tryImage(t, d, private.name(), bankLogin)
	tryImage(t, d, open, imageUse{tenant: "bank/7"}, shopRefused)
}

// testNewerTag checks that having pulled a tag gives no access to what another tenant later pulls under it.
func testNewerTag(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	s, down := privateRegistry(t)
	tryImage(t, d, s.name(), imageUse{tenant: "shop/8", password: "secret", works: true})
	s.publish(t, randomImage(t, "newer", 1000))
	tryImage(t, d, s.name(), bankLogin)
	down.Store(true)
	tryImage(t, d, s.name(), bankLogin, shopRefused)
}

// testDownloadsOnce checks that verification needs no second download, even if a pull is interrupted or repeated.
func testDownloadsOnce(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	img, cuts := randomImage(t, "", 3<<20), &countdown{left: 1}
	down := &countdown{}
	s := newStubRegistry(t, img, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case isLayer(r, img) && cuts.take():
				down.mu.Lock()
				down.left = 1
				down.mu.Unlock()
				next.ServeHTTP(&truncatingWriter{ResponseWriter: w, left: 2 << 20}, r)
				panic(http.ErrAbortHandler)
			case isLayer(r, img) && down.take():
				w.WriteHeader(http.StatusTeapot) // fails the pull
			default:
				next.ServeHTTP(w, r)
			}
		})
	})
	tryImage(t, d, s.name(), shopRefused, shopAllowed)
	tryImage(t, d, s.host+"/t/probe:latest", shopAllowed, imageUse{tenant: "bank/7", works: true})
	layers := manifestOf(t, img).Layers
	requests := s.requestsTo(layers[len(layers)-1].Digest.String())
	for _, v := range requests[1:] {
		if v.byteRange == "" || strings.HasPrefix(v.byteRange, "bytes=0-") {
			t.Errorf("the layer was downloaded from its start again: %v", requests)
		}
	}
	if got := s.requestsTo("GET /v2/t/probe/manifests"); len(got) != 1 {
		t.Errorf("requests for the manifest: %v", got)
	}
}
