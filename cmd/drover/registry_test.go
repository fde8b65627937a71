package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// TestRegistryLogin runs in real time, because the agent tries a login over a real socket.
func TestRegistryLogin(t *testing.T) {
	t.Parallel()
	h := newStoryCluster(t).ready()
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "sesame" {
			w.Header().Set("WWW-Authenticate", `Basic realm="r"`)
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer registry.Close()
	host := registry.Listener.Addr().String()
	pullSecret := func(user string) string {
		return kubeSecret(fmt.Sprintf(`.dockerconfigjson: '{"auths":{%q:{"username":%q,"password":"sesame"}}}'`, host,
			user))
	}

	login := "registry login " + host + " --username alice --password-stdin"
	h.pipe("sesame2\n", login, 1, "rejected the login")
	h.pipe("sesame\r\n", login, 0, "is logged in")
	h.pipe(pullSecret("bob"), "apply -f -", 0, "was created")
	h.pipe("", "registry list --json", 0, "alice")

	h.pipe("", "registry logout "+host, 0, "Removed")
	h.pipe(pullSecret("carol"), "apply -f - --update-secrets", 0, "is logged in")
	h.pipe("", "registry list", 0, "carol")
}

func TestUnresolvedTagIsNotReportedAsUnchanged(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		web := kubeSecret("password: sesame") + kubeConfigMap("a") +
			strings.Replace(kubeWorkload("Deployment", "web"), kubeImage, "localhost:1/app:1", 1)
		h.pipe(web, "apply -f -", 0, "is not pinned")

		for _, line := range []string{"apply -f - --dry-run", "apply -f -"} {
			h.pipe(web, line, 0, "but localhost:1/app:1 could not be checked")
		}
	})
}

func TestRegistryOutageRefusesOnlyWhatNeedsTheRegistry(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		const project = "{name: shop, services: {web: {image: '%s', environment: {A: %s}}}}"
		apply := func(image, value, flags string, code int, want string) {
			t.Helper()
			h.pipe(fmt.Sprintf(project, image, value), "apply -f -"+flags, code, want)
		}
		apply("localhost:1/app:1@"+buildDigest("1"), "a", "", 0, "")

		apply("localhost:1/app:1", "a", "", 0, "unchanged")
		apply("localhost:1/app:1", "a", " --pull", 1, "cannot resolve the digest")
		apply("localhost:1/app:2", "a", "", 1, "cannot resolve the digest")
		h.wantJobs("default/shop:0")

		apply("localhost:1/app:1", "b", "", 0, "version 1")
		h.wantBuilds("web:1")
	})
}
