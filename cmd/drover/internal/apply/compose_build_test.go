package apply

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/builder"
	"github.com/drover-io/drover/state"
)

// serveImages answers for each image as its tag says.
func serveImages(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	has := func(tag string) bool { return strings.Contains(r.URL.Path+string(body), ":"+tag) }
	answers := []api.ImageAnswer{{}}
	var reply any = api.ImageResolveResponse{Images: answers}

	w.Header().Set("Content-Type", "application/json")
	switch {
	case has("imported"):
		reply = state.Image{Source: "a.tar"}
	case r.Method == http.MethodGet:
		w.Header().Set(api.HeaderError, api.CodeNotFound)
		w.WriteHeader(http.StatusNotFound)
		reply = api.NewError(api.CodeNotFound, "", "no image")
	case has("pushed"):
		answers[0].Digest = "sha256:1"
	case has("missing"):
		answers[0].Code = api.CodeNotFound
	}
	_ = json.NewEncoder(w).Encode(reply)
}

func TestNoBuildKeepsTheBuildOfAMissingImage(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(serveImages))
	defer server.Close()
	c, err := api.New(api.Config{Addr: server.URL})
	if err != nil {
		t.Fatal(err)
	}

	const built = "drover.local/default/shop/web:1"
	for image, want := range map[string]string{
		"a:imported": "a:imported", "a:pushed": "a:pushed", "a:missing": built, "a:unreachable": built,
		"hub.test/a:unreachable": "hub.test/a:unreachable",
	} {
		added := &state.Task{Name: "added", Config: map[string]any{"image": image}}
		web := &state.Task{Name: "web", Config: map[string]any{"image": image}}
		b := &builder.Build{Job: &state.Job{}, Tasks: []builder.Task{{Task: added}, {Task: web}}}
		b.Service, b.Image, b.Named = "web", image, true

		err := keepBuilds(t.Context(), c, []*builder.Build{b}, map[string]string{"web": built})
		if got := added.Config["image"]; err != nil || got != want {
			t.Errorf("%s: got %s (%v), want %s", image, got, err, want)
		}
	}
}
