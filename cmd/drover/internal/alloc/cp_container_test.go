package alloc

import (
	"archive/tar"
	"bytes"
	"io"
	"os"
	osexec "os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func TestContainerChangesOnlyWhatWasRequested(t *testing.T) {
	dir := tar.Header{Typeflag: tar.TypeDir, Name: "./conf/", Mode: 0o755}
	file := func(name string) tar.Header { return tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: 0o644} }
	link := func(kind byte, name, to string) tar.Header {
		return tar.Header{Typeflag: kind, Name: name, Linkname: to}
	}

	for i, c := range []struct {
		entries []tar.Header
		copied  int
		fails   bool
	}{
		{[]tar.Header{dir, file("./conf/a"), link(tar.TypeLink, "./conf/b", "./conf/a")}, 2, false},
		{[]tar.Header{file("mine"), file("mine")}, 1, false},
		{[]tar.Header{dir, link(tar.TypeSymlink, "conf/l", "../mine"), file("conf/l")}, 1, false},
		{[]tar.Header{dir, file("conf/../mine")}, 0, true},
		{[]tar.Header{dir, link(tar.TypeLink, "conf/l", "../mine"), file("conf/l")}, 0, true},
		{[]tar.Header{link(tar.TypeSymlink, "conf", "mine"), file("conf")}, 0, true},
		{nil, 0, true},
	} {
		var b bytes.Buffer
		w := tar.NewWriter(&b)
		for _, h := range c.entries {
			_ = w.WriteHeader(&h) // writes to memory
		}
		_ = w.Close()

		root, err := os.OpenRoot(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = root.Close() })
		if err := root.WriteFile("mine", []byte("text"), 0o600); err != nil {
			t.Fatal(err)
		}

		cp := copier{app: &cli.App{Err: io.Discard}}
		err = cp.unpackNamed(root, "conf", &b)
		mine, _ := root.ReadFile("mine")
		if string(mine) != "text" || (err != nil) != c.fails || cp.copied != c.copied {
			t.Errorf("archive %d: copied %d (%v), and the other file has %q", i, cp.copied, err, mine)
		}
	}
}

func TestExecWithEnvAndWorkDir(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("needs sh")
	}
	dir := filepath.Join(t.TempDir(), "a $b")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}

	command := execOptions{env: []string{"A=x y"}, workDir: dir}.wrap([]string{"sh", "-c", `echo "$A in ${PWD##*/}"`})
	out, err := osexec.CommandContext(t.Context(), command[0], command[1:]...).Output()
	if got, want := string(out), "x y in a $b\n"; err != nil || got != want {
		t.Errorf("got %q (%v), want %q", got, err, want)
	}
}
