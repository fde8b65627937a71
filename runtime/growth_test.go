package runtime

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/mountsafe"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/runtime/diskspace"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
)

// TestOtherMountsCostNothing checks that measuring and removing an allocation's directory do not read the mounts of the
// other allocations, and that the measurement skips its own.
func TestOtherMountsCostNothing(t *testing.T) {
	if os.Geteuid() != 0 || !mountsafe.Detects() {
		t.Skip("needs root and openat2")
	}
	tasks := []state.Task{{Name: "t"}}
	create := func(dir string) {
		err := errors.Join(os.Mkdir(dir, 0o755), makeTaskDirs(dir, tasks), mountSecrets(dir, "t"))
		if errors.Is(err, unix.EPERM) {
			t.Skipf("cannot mount here: %v", err)
		} else if err != nil {
			t.Fatal(err)
		}
	}
	root := t.TempDir()
	t.Cleanup(func() {
		if err := safefs.RemoveTree(root); err != nil {
			t.Error(err)
		}
	})
	const secretSize = 1 << 20
	dir, secret := filepath.Join(root, "own"), make([]byte, secretSize)
	lifecycle := func() {
		create(dir)
		if err := os.WriteFile(filepath.Join(dir, "t", secretsName, "key"), secret, 0o600); err != nil {
			t.Fatal(err)
		}
		if used, err := diskspace.Measure(t.Context(), dir); used.Bytes >= secretSize || err != nil {
			t.Errorf("Measure = %d, %v, want less than the mounted file", used, err)
		}
		if err := errors.Join(removeSecrets(dir, tasks), safefs.RemoveTree(dir)); err != nil {
			t.Fatal(err)
		}
	}
	const others = 50
	alone := testing.AllocsPerRun(5, lifecycle)
	for i := range others {
		create(filepath.Join(root, strconv.Itoa(i)))
	}
	if crowded := testing.AllocsPerRun(5, lifecycle); crowded >= alone+others {
		t.Errorf("got %v heap allocations beside %d other mounts, and %v without them", crowded, others, alone)
	}
}

func TestListedVariablesAreNotRequestedAgain(t *testing.T) {
	var requests []string
	r := &Runner{cfg: Config{
		Variables: func(_ context.Context, _ *state.Alloc, _, path string, below bool) ([]templates.Variable, error) {
			requests = append(requests, path)
			if !below {
				return nil, nil
			}
			items := map[string]string{"a": "b"}
			return []templates.Variable{
				{Path: "app/a", Index: 1, Items: items}, {Path: "app/b", Index: 2, Items: items},
			}, nil
		},
	}}
	v, row := &variableReader{a: &alloc{r: r}}, &state.Alloc{AllocGroup: &state.AllocGroup{}}
	if _, err := v.read(t.Context(), row, variableQuery{path: "app", prefix: true}); err != nil {
		t.Fatal(err)
	}
	for path, index := range map[string]uint64{"app/a": 1, "app/b": 2, "app/missing": 0} {
		q := variableQuery{path: path}
		found, err := v.read(t.Context(), row, q)
		want := state.VariableDependency{Path: path, Index: index, Count: int(min(index, 1))}
		if got := q.dependency(found); got != want || err != nil {
			t.Errorf("%s: got %+v, %v, want %+v", path, got, err, want)
		}
	}
	if len(requests) != 2 || requests[1] != "app/missing" {
		t.Errorf("got requests for %q, want only the list and the missing variable", requests)
	}
}

// TestTasksShareServiceDigests checks that a service is hashed once for each table, however many tasks watch it.
// Hashing its routes is visible in the heap allocations.
func TestTasksShareServiceDigests(t *testing.T) {
	web := state.NetService{Namespace: "default", Name: "web", Routes: []state.Route{{Rule: "Host(`a.example`)"}}}
	table, digests := &state.NetTable{Services: []state.NetService{web}}, &serviceDigests{}
	readers := make([]serviceReader, 100)
	for i := range readers {
		readers[i] = serviceReader{table: func() *state.NetTable { return table }, digests: digests}
		readers[i].markRead(table, web.Key())
	}
	allocs := testing.AllocsPerRun(5, func() {
		table = &state.NetTable{Services: table.Services}
		for i := range readers {
			if readers[i].changed() {
				t.Error("changed() = true without a change")
			}
		}
	})
	if allocs >= float64(len(readers)) {
		t.Errorf("got %v heap allocations for %d tasks", allocs, len(readers))
	}
}
