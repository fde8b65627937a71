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

func TestProjectsOfStoppedDocker(t *testing.T) {
	root := t.TempDir()
	for name, text := range map[string]string{
		"daemon.json":                 fmt.Sprintf(`{"data-root": %q}`, root),
		"containers/1/config.v2.json": `{"Config": {"Labels": {"com.docker.compose.project": "wiki"}}}`,
		"containers/2/config.v2.json": `{"Config": {}}`,
		"volumes/my_shop_db/_data/a":  "",
		"volumes/0123abcd/_data/a":    "",
		"volumes/not_a_volume":        "",
	} {
		file := filepath.Join(root, name)
		err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600))
		if err != nil {
			t.Fatal(err)
		}
	}

	got := storedDockerProjects(filepath.Join(root, "daemon.json"))
	if want := []string{"wiki", "my", "my_shop"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
