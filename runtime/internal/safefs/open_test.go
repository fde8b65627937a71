package safefs

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// taskAndHost returns a task's directory, which has links to a directory of the host and to the file in it.
func taskAndHost(t *testing.T) (task, host string) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	task, host = dir+"/task", dir+"/host"
	check(t, err, os.MkdirAll(task+"/sub", 0o700), os.Mkdir(host, 0o700),
		os.WriteFile(host+"/file", []byte("data"), 0o600),
		os.Symlink(host, task+"/dir-link"), os.Symlink(host+"/file", task+"/file-link"))
	return task, host
}

func wantMode(t *testing.T, path string, want uint32) {
	t.Helper()
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil || st.Mode&0o7777 != want {
		t.Errorf("%s has mode %o (%v), want %o", path, st.Mode, err, want)
	}
}

func TestOpenStaysInsideTheDirectory(t *testing.T) {
	task, host := taskAndHost(t)
	check(t, unix.Mkfifo(task+"/pipe", 0o600))

	for rel, want := range map[string]bool{
		"sub/file": true, "file-link": false, "dir-link/file": false, "../host/file": false, "pipe": false,
	} {
		f, err := Open(task, rel, unix.O_RDWR|unix.O_CREAT|unix.O_TRUNC, 0o600)
		if err == nil {
			check(t, f.Close())
		}
		if (err == nil) != want {
			t.Errorf("%s: got %v, want success = %t", rel, err, want)
		}
	}
	if got, err := os.ReadFile(host + "/file"); string(got) != "data" {
		t.Errorf("the host's file has %q (%v)", got, err)
	}
}

func TestMkdirChangesOnlyNewDirectories(t *testing.T) {
	task, host := taskAndHost(t)
	check(t, Mkdir(task, "new", 0o1777), Mkdir(task, "sub", 0o1777), os.WriteFile(task+"/file", nil, 0o600))
	for _, rel := range []string{"dir-link", "dir-link/new", "../new", ".", "file"} {
		if Mkdir(task, rel, 0o1777) == nil {
			t.Errorf("%s was accepted", rel)
		}
	}

	wantMode(t, task+"/new", 0o1777)
	wantMode(t, task+"/sub", 0o700)
	wantMode(t, host, 0o700)
}

func TestGroupCannotWriteToSetuidFiles(t *testing.T) {
	task, _ := taskAndHost(t)
	check(t, os.WriteFile(task+"/tool", nil, 0o700), unix.Chmod(task+"/tool", 0o6700), unix.Mkfifo(task+"/pipe", 0o600))

	check(t, SetGroup(t.Context(), task, os.Getgid()))
	wantMode(t, task+"/tool", 0o760)
	wantMode(t, task+"/pipe", 0o600)
}
