package state

import (
	"bytes"
	"strings"
	"testing"
)

func storeWithVariables(t *testing.T) *testStore {
	h := newTestStore(t).raise()
	h.mustFail(putVariable("app/db", 1, nil), ErrInvalid) // the value is not really encrypted
	h.must(TurnDataKey{ID: "k1", Key: bytes.Repeat([]byte{1}, 32)})
	return h
}

func putVariable(path string, version uint64, seen *uint64) PutVariable {
	return PutVariable{CheckIndex: seen, Time: 100, Variable: &Variable{Namespace: "default", Path: path,
		Version: version, DataKey: "k1", Sealed: []byte{byte(version)}}}
}

// TestVariableVersions checks that ten versions are retained, and that a variable can be read as of an earlier index.
func TestVariableVersions(t *testing.T) {
	h := storeWithVariables(t)
	h.must(putVariable("app", 1, new(uint64)))
	first := h.snap().Variable("default", "app")
	h.mustFail(putVariable("app", 2, new(uint64)), ErrIndexMismatch)
	h.mustFail(putVariable("app", 1, nil), ErrOvertaken)
	h.must(putVariable("app", 2, &first.ModifyIndex))
	for n := uint64(3); n <= 12; n++ {
		h.must(putVariable("app", n, nil))
	}
	var kept []uint64
	for v := range h.snap().VariableVersions("default", "app") {
		kept = append(kept, v.Version)
		if at := h.snap().VariableAt("default", "app", v.ModifyIndex); at != v || v.CreateIndex != first.CreateIndex {
			t.Errorf("version %d: found %+v", v.Version, at)
		}
	}
	if len(kept) != MaxVariableVersions || kept[0] != 12 || kept[9] != 3 {
		t.Errorf("kept %d", kept)
	}
	if at := h.snap().VariableAt("default", "app", first.ModifyIndex); at.Version != 3 {
		t.Errorf("after pruning, the oldest version is %d", at.Version)
	}
	h.must(DeleteVariable{Namespace: "default", Path: "app"})
	if h.snap().Variable("default", "app") != nil || tableOf[Variable](h.snap()).count() != 0 {
		t.Error("versions of the variable remain")
	}
	h.mustFail(DeleteVariable{Namespace: "default", Path: "app"}, ErrNotFound)
}

func TestVariableList(t *testing.T) {
	h := storeWithVariables(t)
	for _, path := range []string{"app", "app/db", "app-2", "other"} {
		h.must(putVariable(path, 1, nil))
		h.must(putVariable(path, 2, nil))
	}
	for prefix, want := range map[string]string{"": "app app-2 app/db other", "app/": "app/db", "x": ""} {
		var got []string
		for v := range h.snap().Variables("*", prefix) {
			got = append(got, v.Path)
		}
		for v := range h.snap().Variables("default", prefix) {
			if v.Version != 2 || len(got) == 0 || got[0] != v.Path {
				t.Errorf("%q: %s version %d after %v", prefix, v.Path, v.Version, got)
				break
			}
			got = append(got[1:], v.Path)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q: %v, want %s", prefix, got, want)
		}
	}
}

func TestVariablePaths(t *testing.T) {
	for path, ok := range map[string]bool{
		"a": true, "nomad/jobs/team/müller": true, "kv/data/app.conf": true,
		"": false, "/a": false, "a/": false, "a//b": false, "a/../b": false, "a*": false, "a\x00b": false,
		strings.Repeat("a/", 300) + "a": false,
	} {
		if err := CheckVariablePath(path); (err == nil) != ok {
			t.Errorf("%q: %v", path, err)
		}
	}
}

// TestDataKeys checks that the newest key encrypts, that the first of two concurrent rotations wins, and that backups
// contain no keys.
func TestDataKeys(t *testing.T) {
	h := storeWithVariables(t)
	h.must(putVariable("app", 1, nil))
	key := func(n byte) []byte { return bytes.Repeat([]byte{n}, 32) }
	h.must(TurnDataKey{After: "k1", ID: "k2", Key: key(2)})
	h.must(TurnDataKey{After: "k1", ID: "k3", Key: key(3)})
	h.mustFail(TurnDataKey{After: "k2", ID: "k1", Key: key(3)}, ErrInvalid)
	snap := h.snap()
	if snap.NewestDataKey().ID != "k2" || snap.DataKey("k1") == nil || snap.DataKey("k3") != nil {
		t.Errorf("the newest is %+v", snap.NewestDataKey())
	}
	var file bytes.Buffer
	if err := snap.Backup(&file); err != nil {
		t.Fatal(err)
	}
	backup, err := ReadSnapshot(&file)
	if err != nil || backup.NewestDataKey() != nil || backup.Variable("default", "app") == nil {
		t.Fatalf("the backup has keys, or no variables: %v", err)
	}
	next, err := snap.Adopt(backup, snap.Generation()+1)
	if err != nil || next.NewestDataKey().ID != "k2" {
		t.Errorf("restored: %v", err)
	}
}

// TestRenewVariables checks that an allocation reads variables as of its creation until they are renewed.
func TestRenewVariables(t *testing.T) {
	h := storeWithVariables(t)
	h.node("n1")
	j := h.job(testJob("web", 2))
	ids := []string{h.place(j, 0, "n1").ID, h.place(j, 1, "n1").ID}
	notifiedAt := h.snap().OrdersOf("n1").At
	h.must(RenewVariables{Term: testTerm, Allocs: []string{ids[0], "nobody"}})
	a, b := h.snap().Alloc(ids[0]), h.snap().Alloc(ids[1])
	if a.ReadsAt() != h.index || b.ReadsAt() != b.CreateIndex {
		t.Errorf("they read as of %d and %d, at index %d", a.ReadsAt(), b.ReadsAt(), h.index)
	}
	if h.snap().OrdersOf("n1").At <= notifiedAt {
		t.Error("the node was not notified")
	}
}

func TestLockOnlyWriteKeepsTheVersion(t *testing.T) {
	h := storeWithVariables(t)
	h.must(putVariable("app", 1, nil))
	h.must(putVariable("app", 2, nil))
	written := h.snap().Variable("default", "app").ModifyIndex

	lock := putVariable("app", 3, nil)
	lock.Variable.Lock, lock.LockOnlyAt = &VariableLock{ID: "l"}, written-1
	h.mustFail(lock, ErrOvertaken)
	lock.LockOnlyAt = written
	h.must(lock)

	v := h.snap().VariableAt("default", "app", written)
	if v.Version != 2 || v.Lock == nil || v.LastIndex() != h.snap().VariablesIndex() || v.ModifyIndex != written {
		t.Errorf("a task that started before the lock reads %+v", v)
	}
	if got := lock.info().level; got != LockOnlyLevel {
		t.Errorf("the command needs level %d, want %d", got, LockOnlyLevel)
	}
	h.mustFail(putVariable("app", 3, &written), ErrIndexMismatch)
}
