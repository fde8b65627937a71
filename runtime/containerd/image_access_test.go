package containerd

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/drover-io/drover/runtime"
)

// TestImageAccess checks that a cached image is used only by tenants that could pull it themselves.
func TestImageAccess(t *testing.T) {
	h := embeddedHost(t)
	t.Run("all", func(t *testing.T) {
		runParallel(t, h, map[string]func(*testing.T, *host){
			"private":        testPrivateImage,
			"public":         testPublicImage,
			"before grants":  testImageWithoutGrants,
			"withheld blobs": testWithheldBlobs,
			"false layer":    testFalseLayer,
			"private config": testPrivateConfig,
			"made public":    testNotMadePublic,
			"newer tag":      testNewerTag,
			"downloads":      testDownloadsOnce,
			"common layer":   testCommonLayer,
			"files":          testAllowedImageFiles,
			"archives":       testArchiveNamesPrivateContent,
			"omitted layers": testOmittedLayers,
			"private import": testPrivateImport,
			"earlier import": testImportedWithoutVerification,
			"running import": testRunningFromInvalidArchive,
			"running file":   testRunningFromFileWithoutLayers,
			"earlier start":  testStartWithEarlierGrant,
			"earlier false":  testFalseDiffIDPulledEarlier,
			"earlier moved":  testTagMovesAfterVerification,
			"earlier moving": testTagMovesDuringVerification,
			"earlier copy":   testCopyPulledEarlier,
			"earlier grant":  testEarlierGrantIsVerified,
			"import's layer": testImportDoesNotVouch,
			"valid running":  testRunningFromValidArchive,
			"earlier pull":   testChainIDPulledEarlier,
			"large window":   testEarlierImportWithLargeWindow,
			"noted import":   testImportStaysVerified,
			"failed pull":    testChainIDAfterFailedPull,
			"chain ID":       testChainIDFromRegistry,
			"slow import":    testPullDuringImport,
			"refused login":  testRefusalDuringPull,
			"platform":       testPlatformOfReplacement,
			"split import":   testPlatformsImportedSeparately,
		})
	})
}

// privateRegistry serves an image to the user "herder", unless it is down.
func privateRegistry(t *testing.T) (s *stubRegistry, down *atomic.Bool) {
	issue, guard := tokenAuth("herder", "secret")
	realm := httptest.NewServer(issue)
	t.Cleanup(realm.Close)
	down = new(atomic.Bool)
	return newStubRegistry(t, randomImage(t, "", 1000), func(next http.Handler) http.Handler {
		return failingWhile(down, guard(realm.URL)(next))
	}), down
}

func failingWhile(down *atomic.Bool, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if down.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// imageUse is one attempt to use an image, and whether it must succeed.
type imageUse struct {
	tenant, password string
	inherited, works bool
}

func tryImage(t *testing.T, d *Driver, image string, uses ...imageUse) {
	t.Helper()
	d.retry.attempts = 1
	for _, u := range uses {
		spec := runtime.TaskSpec{Config: map[string]any{"image": image},
			ImageUser: runtime.ImageUser{Tenant: u.tenant, Inherited: u.inherited}}
		if u.password != "" {
			spec.Config["auth"] = map[string]any{"username": "herder", "password": u.password}
		}
		if _, err := d.EnsureImage(t.Context(), spec); (err == nil) != u.works {
			t.Errorf("%s, %+v: %v", image, u, err)
		}
	}
}

func testPrivateImage(t *testing.T, h *host) {
	s, down := privateRegistry(t)
	d := pullDriver(t, h, PullConfig{})
	for _, image := range []string{s.name(), s.host + "/t/probe:latest", s.host + "/t/probe@" + s.digest(t)} {
		down.Store(false)
		tryImage(t, d, image, imageUse{tenant: "bank/7", password: "secret", works: true},
			imageUse{tenant: "shop/8"}, imageUse{tenant: "shop/8", password: "guessed"}, imageUse{tenant: "default"},
			imageUse{tenant: "bank/9"}, imageUse{tenant: "lab/5", password: "secret", works: true})
		down.Store(true)
		tryImage(t, d, image, imageUse{tenant: "bank/7", password: "secret", works: true},
			imageUse{tenant: "lab/5", password: "secret", works: true},
			imageUse{tenant: "shop/8", password: "guessed"}, imageUse{tenant: "default"})
	}
	down.Store(false)
	spec := h.task(t, d, "exit", "0")
	spec.Config["image"] = s.name()
	spec.ImageUser.Tenant = "shop/8"
	if _, err := d.Start(t.Context(), spec); err == nil || !strings.Contains(err.Error(), "requires credentials") {
		t.Errorf("start without credentials: %v", err)
	}
}

// testRefusalDuringPull checks that a refused login does not release the lease of the tenant's pull with another login.
func testRefusalDuringPull(t *testing.T, h *host) {
	issue, guard := tokenAuth("herder", "secret")
	realm := httptest.NewServer(issue)
	t.Cleanup(realm.Close)

	d, img := pullDriver(t, h, PullConfig{}), randomImage(t, "", 1000)
	var s *stubRegistry
	s = newStubRegistry(t, img, func(next http.Handler) http.Handler {
		return guard(realm.URL)(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if isLayer(r, img) {
				tryImage(t, d, s.name(), imageUse{tenant: bankLogin.tenant, password: "expired"})
			}
			next.ServeHTTP(w, r)
		}))
	})
	tryImage(t, d, s.name(), bankLogin)
}

func testPublicImage(t *testing.T, h *host) {
	down := new(atomic.Bool)
	s := newStubRegistry(t, randomImage(t, "", 1000), func(next http.Handler) http.Handler {
		return failingWhile(down, next)
	})
	d := pullDriver(t, h, PullConfig{})
	tryImage(t, d, s.name(), imageUse{tenant: "bank/7", password: "never requested", works: true})
	down.Store(true)
	tryImage(t, d, s.name(), imageUse{tenant: "shop/8", works: true})
}

// testImageWithoutGrants tests an image that an agent of an earlier version pulled.
func testImageWithoutGrants(t *testing.T, h *host) {
	s, down := privateRegistry(t)
	d := pullDriver(t, h, PullConfig{})
	tryImage(t, d, s.name(), imageUse{tenant: "bank/7", password: "secret", works: true})
	d.forgetGrants(s.name())
	tryImage(t, d, s.name(), imageUse{tenant: "shop/8"}, imageUse{tenant: "default"})
	if _, err := d.EnsureImage(t.Context(), runtime.TaskSpec{ImageUser: runtime.ImageUser{Tenant: "default"},
		Config: map[string]any{"image": s.name(), "image_pull_timeout": "1ns"}}); err == nil {
		t.Error("a short timeout bypassed authentication")
	}
	down.Store(true)
	tryImage(t, d, s.name(), imageUse{tenant: "bank/7", inherited: true, works: true}, imageUse{tenant: "shop/8"})
}

func testAllowedImageFiles(t *testing.T, h *host) {
	d, dir := pullDriver(t, h, PullConfig{}), t.TempDir()
	tar := strings.TrimPrefix(h.image, "file://")
	if err := os.Symlink(tar, filepath.Join(dir, "link.tar")); err != nil {
		t.Fatal(err)
	}
	use := func(image string, files runtime.LocalFiles) (string, error) {
		return d.EnsureImage(t.Context(), runtime.TaskSpec{Config: map[string]any{"image": image}, LocalFiles: &files,
			ImageUser: runtime.ImageUser{Tenant: "shop/8"}})
	}
	if _, err := use(h.image, runtime.LocalFiles{Allowed: []string{tar}}); err != nil {
		t.Fatal(err)
	}
	for image, files := range map[string]runtime.LocalFiles{
		h.image: {}, "file://" + dir + "/link.tar": {Allowed: []string{dir}},
		"docker-archive:" + tar: {Allowed: []string{"/"}, DataDir: filepath.Dir(tar)},
	} {
		_, err := use(image, files)
		if !errors.Is(err, runtime.ErrNotRetryable) || !strings.Contains(err.Error(), "does not allow jobs to read") {
			t.Errorf("%s: %v", image, err)
		}
	}
}
