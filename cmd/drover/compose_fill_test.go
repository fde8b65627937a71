package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
)

func TestApplyFillsVolumesOnce(t *testing.T) {
	tier.Slow(t, "waits for a node to create three volumes")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()

		dir := t.TempDir()
		write := func(name, text string) {
			err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o644))
			if err != nil {
				t.Fatal(err)
			}
		}
		leaveUnfilled := func(name string) (path string) {
			req := api.VolumeCreateRequest{Name: name, Unfilled: true, Type: api.VolumeTypeCreated}
			if _, err := h.api.CreateVolume(t.Context(), req, api.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
			h.wait("the volume", func(ctx context.Context) error {
				v, _, err := h.api.Volume(ctx, name, api.QueryOptions{})
				if err != nil || v.Path == "" {
					return fmt.Errorf("got %+v, %w", v, err)
				}
				path = v.Path
				return nil
			})
			return path
		}

		write(dir+"/compose.yml", "{name: p, services: {web: {image: app, volumes: [./a:/a, ./b:/b, ./c:/c]}}}")
		leaveUnfilled("p_b")                         // an apply stopped before its import
		write(leaveUnfilled("p_c")+"/file", "first") // another one lost the response to its import

		for _, text := range []string{"first", "second"} {
			for _, name := range []string{"a", "b", "c"} {
				write(filepath.Join(dir, name, "file"), text)
			}
			h.must("apply", "-f", dir+"/compose.yml", "--keep-files=a", "--keep-files=b", "--keep-files=c")

			for _, name := range []string{"p_a", "p_b", "p_c"} {
				if !strings.Contains(h.must("volume", "export", "--force", name), "first") {
					t.Errorf("after the %s apply, %s lacks the first file", text, name)
				}
			}
		}
	})
}

func TestApplyPlansOnceAndOnlyBeforeItFills(t *testing.T) {
	tier.Slow(t, "waits for a node to create two volumes")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()

		// The node runs no containers, so only a volume that it has can draw the others there.
		first := api.VolumeCreateRequest{Name: "p_a", Unfilled: true, Type: api.VolumeTypeCreated}
		if _, err := h.api.CreateVolume(t.Context(), first, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}

		var mu sync.Mutex
		var paths []string
		proxy := h.bufferingProxy()
		address := serveHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			paths = append(paths, r.URL.Path)
			mu.Unlock()
			proxy.ServeHTTP(w, r)
		}))

		dir := t.TempDir()
		apply := func(services string, code int, want string) (requests string) {
			t.Helper()
			text := "{name: p, services: {" + services + "}}"
			err := os.WriteFile(dir+"/compose.yml", []byte(text), 0o644)
			for _, name := range []string{"/a", "/b", "/c"} {
				err = errors.Join(err, os.MkdirAll(dir+name, 0o755),
					os.WriteFile(dir+name+"/file", []byte(name), 0o644))
			}
			if err != nil {
				t.Fatal(err)
			}
			h.pipe("", "apply --no-pin -f "+dir+" --address "+address, code, want)

			mu.Lock()
			defer mu.Unlock()
			requests, paths = strings.Join(paths, " "), nil
			return requests
		}

		const web = "web: {image: app, volumes: [./a:/a, ./b:/b]}"
		if got := apply(web, 0, "Filled volume"); strings.Count(got, "/apply/plan") != 1 {
			t.Errorf("the first apply sent %s, want one plan", got)
		}
		if got := apply(web, 0, "unchanged"); got != "/v1/inputs/p /v1/jobs/apply" {
			t.Errorf("the unchanged apply sent %s", got)
		}

		const renamed = "other: {image: app, volumes: [./a:/a, ./b:/b, ./c:/c]}"
		if got := apply(renamed, 1, "--prune"); strings.Contains(got, "/v1/volume") {
			t.Errorf("the refused apply sent %s", got)
		}
	})
}
