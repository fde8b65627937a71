package builder

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func TestOnlyNamesWithRegistryArePushed(t *testing.T) {
	for name, want := range map[string]bool{
		"shop:1.2": false, "team/shop": false, "drover.local/default/shop:1": false,
		"docker.io/team/shop": true, "localhost/shop": true, "hub:5000/shop": true,
	} {
		var b Build
		b.Image = name
		if b.Pushes() != want {
			t.Errorf("%s: want %t", name, want)
		}
	}
}

func TestArchitectures(t *testing.T) {
	node := func(arch, pool, datacenter string) *state.Node {
		return &state.Node{NodePool: pool, Datacenter: datacenter, Attributes: map[string]string{"cpu.arch": arch}}
	}
	nodes := []*state.Node{node("arm64", "", "home"), node("amd64", "", "dc1"), node("riscv64", "lab", "dc1")}
	arm := func(operand string) state.Job {
		c := state.Constraint{LTarget: "${attr.cpu.arch}", Operand: operand, RTarget: "arm64"}
		return state.Job{Constraints: []state.Constraint{c}}
	}

	for i, test := range []struct {
		job  state.Job
		want string
	}{
		{state.Job{}, "amd64 arm64"}, {state.Job{NodePool: "lab"}, "riscv64"},
		{state.Job{Datacenters: []string{"dc*"}}, "amd64"},
		{arm("="), "arm64"}, {arm("!="), "amd64"}, {arm("regexp"), "amd64 arm64"},
	} {
		b := Build{Job: &test.job, Tasks: []Task{{Group: &state.TaskGroup{}}}}
		if got := strings.Join(b.architectures(nodes, test.job.NodePool), " "); got != test.want {
			t.Errorf("case %d: got %q, want %q", i, got, test.want)
		}
	}
}

func TestPruneRemovesOnlyEarlierBuildsOfTheJob(t *testing.T) {
	removed := make(chan string, 6)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var reply any = []state.Image{
			{Digest: "old", Source: source("default", "shop"), ModifyIndex: 5},
			{Digest: "pending", Source: source("default", "shop"), ModifyIndex: 15},
			{Digest: "overtaken", Source: source("default", "shop"), ModifyIndex: 9},
			{Digest: "named", Source: source("default", "shop"), Names: []string{"docker.io/library/shop:7"}},
			{Digest: "theirs", Source: source("team", "shop")}, {Digest: "manual", Source: "shop.tar"},
		}
		if path.Base(r.URL.Path) == "versions" {
			reply = map[string][]state.Job{"Versions": {0: {JobModifyIndex: 10}, 5: {JobModifyIndex: 6}}}
		}
		if r.Method == http.MethodDelete {
			removed <- path.Base(r.URL.Path)
			reply = api.WriteResponse{}
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(reply)
	}))
	defer server.Close()

	c, err := api.New(api.Config{Addr: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	a := &cli.App{}
	a.Err = t.Output()
	Prune(t.Context(), a, c, &api.JobRegisterResponse{Namespace: "default", ID: "shop", JobModifyIndex: 10})
	if n := len(removed); n != 1 || <-removed != "old" {
		t.Errorf("removed %d images, want only the old build", n)
	}
}

func TestImageOfWrongArchitectureIsRefused(t *testing.T) {
	const script = `#!/bin/sh
case $1 in build) printf %064d 1 >"$5" ;; inspect) echo amd64 ;; esac`
	dir := t.TempDir()
	builder := tool{name: path.Join(dir, "builder"), dir: dir, log: t.Output()}
	if err := os.WriteFile(builder.name, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}

	for arch, want := range map[string]bool{"amd64": true, "arm64": false} {
		if _, err := builder.build(t.Context(), &Build{Job: &state.Job{}}, arch); (err == nil) != want {
			t.Errorf("%s: got %v", arch, err)
		}
	}
}

func TestFirstJobOfNamespaceKeepsItsPool(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set(api.HeaderError, api.CodeNotFound)
		w.WriteHeader(http.StatusNotFound)
		_ = json.NewEncoder(w).Encode(api.NewError(api.CodeNotFound, "", "no namespace"))
	}))
	defer server.Close()

	c, err := api.New(api.Config{Addr: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	if pool, err := poolOf(t.Context(), c, &state.Job{Namespace: "new", NodePool: "lab"}); err != nil || pool != "lab" {
		t.Errorf("got %q, %v", pool, err)
	}
}

func TestGeneratedNameAvoidsAnImageThatItCannotReplace(t *testing.T) {
	const taken = "drover.local/shop/web:1"
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var reply any = api.ImageImportResponse{Images: []*state.Image{{Digest: "new"}}}
		switch {
		case r.URL.Query().Get("name") == taken:
			w.WriteHeader(http.StatusForbidden)
			reply = api.Error{Code: api.CodeForbidden}
		case r.URL.Path == "/v1/nodes":
			reply = []api.NodeListItem{}
		case r.Method == http.MethodGet:
			reply = api.ImageView{Image: &state.Image{}}
		}
		_ = json.NewEncoder(w).Encode(reply)
	}))
	defer server.Close()

	c, err := api.New(api.Config{Addr: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	for generated, want := range map[bool]string{true: taken + "-ns@new", false: taken + "@"} {
		b := &Build{Job: &state.Job{}, generated: generated}
		b.Image = taken
		err := b.importArchive(t.Context(), &cli.App{Out: t.Output(), Err: t.Output()}, c, "doc.go")
		if b.Pinned() != want || (err == nil) != generated {
			t.Errorf("got %s and %v, want %s", b.Pinned(), err, want)
		}
	}
}
