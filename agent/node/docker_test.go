package node

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
)

func TestDockerProjects(t *testing.T) {
	const label = `{"Labels": {"com.docker.compose.project": %q}}`
	var requests atomic.Int32
	docker := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		switch r.URL.RequestURI() {
		case "/containers/json?all=1":
			fmt.Fprintf(w, `[`+label+`, {"Labels": null}, `+label+`]`, "wiki", "shop")
		case "/volumes":
			fmt.Fprintf(w, `{"Volumes": [`+label+`, `+label+`]}`, "shop", "blog")
		}
	}))

	dir := t.TempDir()
	socket, err := net.Listen("unix", filepath.Join(dir, "docker.sock"))
	if err != nil {
		t.Fatal(err)
	}
	docker.Listener.Close()
	docker.Listener = socket
	docker.Start()
	defer docker.Close()

	if _, err := dockerProjects(t.Context(), dir); !errors.Is(err, os.ErrNotExist) || requests.Load() > 0 {
		t.Errorf("a stopped Docker got %d requests, with the error %v", requests.Load(), err)
	}

	if err := os.WriteFile(filepath.Join(dir, "docker.pid"), []byte("1"), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := dockerProjects(t.Context(), dir)
	if want := []string{"blog", "shop", "wiki"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
}
