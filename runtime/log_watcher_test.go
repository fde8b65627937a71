package runtime

import (
	"errors"
	"os"
	"testing"
)

// open returns a Watcher, and changes to a directory with the files a, b and c.
func open(t *testing.T) *fileWatcher {
	t.Helper()
	t.Chdir(t.TempDir())
	w, err := openFileWatcher()
	if err := errors.Join(err, write("a"), write("b"), write("c")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	return w
}

func write(path string) error { return os.WriteFile(path, []byte("x"), 0o600) }

func TestChangeEndsOnlyItsWatch(t *testing.T) {
	for name, change := range map[string]func(string) error{
		"write":    write,
		"remove":   os.Remove,
		"truncate": func(path string) error { return os.Truncate(path, 0) },
		"rename":   func(path string) error { return os.Rename(path, "d") },
		"replace":  func(path string) error { return errors.Join(write("d"), os.Rename("d", path)) },
	} {
		t.Run(name, func(t *testing.T) {
			w := open(t)
			changed, other := w.Add("a", "b"), w.Add("c")
			if _, err := os.ReadFile("b"); err != nil || w.Poll() {
				t.Fatalf("reading counts as a change, or failed: %v", err)
			}
			before, _ := changed.Quiet()

			if err := change("b"); err != nil || !w.Poll() || w.Poll() {
				t.Fatalf("the change is not reported exactly once, or failed: %v", err)
			}
			if until, watching := changed.Quiet(); watching || !until.Equal(before) {
				t.Errorf("Quiet() = %s, %t, want %s, false", until, watching, before)
			}
			if _, watching := other.Quiet(); !watching {
				t.Error("the watch of another file has ended")
			}
		})
	}
}

func TestAddIsAllOrNothing(t *testing.T) {
	w := open(t)
	first := w.Add("a")
	if w.Add("b", "missing") != nil || w.Add("b", "a") != nil {
		t.Error("Add accepts a file that is missing or already watched")
	}
	first.Stop()
	if w.Add("a", "b") == nil || w.Poll() {
		t.Error("earlier watches affect a new one")
	}
}

func TestOverflowEndsAllWatches(t *testing.T) {
	w := open(t)
	watch := w.Add("a")
	w.handle([]byte{0xff, 0xff, 0xff, 0xff, 15: 0})
	if _, watching := watch.Quiet(); watching {
		t.Error("a watch outlasts the loss of events")
	}
}
