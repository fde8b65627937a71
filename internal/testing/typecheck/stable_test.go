package main

import (
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// releasedAPI returns the stable API of a small module, after replacing text in its files.
func releasedAPI(t *testing.T, replacements ...string) stableAPI {
	t.Helper()
	files := fstest.MapFS{}
	for name, text := range map[string]string{
		"go.mod": "module m\ngo 1.27\n",
		"api/api.go": `package api
			import "m/state"
			const Port = 4646
			type Client struct{ address string }
			type Backend interface{ Close() }
			func (c *Client) Jobs(prefix string, more ...int) map[string][]*state.Job { return nil }
			func Holders(snap *state.Snapshot) {}`,
		"state/state.go": `package state
			import "m/internal/pool"
			const MaxLevel, Running, Fatal = 7, "running", Code(1)
			type Code int
			type Volume = pool.Volume
			type Job struct{ Group Group; Code Code; plan *Plan }
			type Group struct{ Count int; Volume *Volume }
			type Plan struct{ Steps int }
			type Snapshot struct{}
			func (s *Snapshot) Index() {}
			func (g Group) Name() {}
			func (j *Job) Planned(p *Plan) {}
			func Open() {}`,
		"internal/pool/pool.go": "package pool\ntype Volume struct{ Size int }\nconst Type = \"pool\"",
	} {
		files[name] = &fstest.MapFile{Data: []byte(strings.NewReplacer(replacements...).Replace(text))}
	}

	dir := t.TempDir()
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	api, err := loadStableAPI(dir)
	if err != nil {
		t.Fatal(err)
	}
	return api
}

func TestChangesOutsideTheStableAPIAreAllowed(t *testing.T) {
	after := releasedAPI(t,
		"prefix string", "start string",
		"address string", "address, token string",
		"Count int", "Count, Added int",
		"MaxLevel", "Level",
		"Steps", "Moves",
		"Index", "Last",
		"Planned", "Apply",
		"Open", "Load",
		"const Type", "const Kind",
	)
	if got := incompatible(releasedAPI(t), after); got != nil {
		t.Errorf("got %q, want no change", got)
	}
}

func TestInternalTypesMayMove(t *testing.T) {
	before := releasedAPI(t)
	renamed := []string{"pool.Volume", "pool.Disk", "type Volume struct", "type Disk struct"}
	merged := []string{`import "m/internal/pool"`, "", "= pool.Volume", "struct{ Size int }"}
	for _, move := range [][]string{renamed, merged} {
		if got := incompatible(before, releasedAPI(t, move...)); got != nil {
			t.Errorf("%q: got %q, want no change", move, got)
		}
	}

	got := incompatible(before, releasedAPI(t, append(renamed, "Size", "Bytes")...))
	if want := []string{"pool.Disk.Size: removed"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	got = incompatible(before, releasedAPI(t, "Group Group", "Group Set", "type Group", "type Set", "g Group", "g Set"))
	if want := "state.Group: removed"; !slices.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestIncompatibleChangesAreFound(t *testing.T) {
	before := releasedAPI(t)
	for _, tc := range []struct{ from, to, want string }{
		{"Holders", "holders", "api.Holders: removed"},
		{"4646", "80", "api.Port: changed from untyped int = 4646 to untyped int = 80"},
		{"...int", "[]int", "api.Client.Jobs: changed from func(string, []int...) (map[string][]*state.Job) to " +
			"func(string, []int) (map[string][]*state.Job)"},
		{"Close()", "Close(); Wait()", "api.Backend: changed from interface{Close()} to interface{Close(); Wait()}"},
		{"address string", "address []string", "comparing api.Client with ==: removed"},
		{"Count int", "Count uint", "state.Group.Count: changed from int to uint"},
		{"Name()", "Title()", "state.Group.Name: removed"},
		{"(g Group)", "(g *Group)", "calling state.Group.Name on a value: removed"},
		{"Running", "Started", "state.Running: removed"},
		{"Fatal", "Severe", "state.Fatal: removed"},
		{"Size", "Bytes", "pool.Volume.Size: removed"},
	} {
		if got := incompatible(before, releasedAPI(t, tc.from, tc.to)); !slices.Contains(got, tc.want) {
			t.Errorf("%s to %s: got %q, want %q", tc.from, tc.to, got, tc.want)
		}
	}
}
