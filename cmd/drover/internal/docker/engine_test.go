//go:build unix

package docker

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// fakeProgram sends the file "archive" for cp, and then fails if the file "broken" exists. The file "deleted"
// makes one create fail.
const fakeProgram = `#!/bin/sh
dir=$(dirname "$0")
echo "$*" >>"$dir/log"
case $1 in
info) cat "$dir/info" ;;
image) echo '[{"Id": "sha256:1"}]' ;;
create) if rm "$dir/deleted" 2>/dev/null; then exit 1; fi; echo reader ;;
run) exit 127 ;;
cp) cat "$dir/archive"; [ ! -e "$dir/broken" ] || { echo lost >&2; exit 1; } ;;
esac
`

type machine struct {
	t   *testing.T
	dir string
}

func newMachine(t *testing.T) machine {
	m := machine{t, t.TempDir()}
	m.write("docker", fakeProgram)
	m.write("info", "{}")
	return m
}

func (m machine) write(name, text string) {
	if err := os.WriteFile(filepath.Join(m.dir, name), []byte(text), 0o700); err != nil {
		m.t.Fatal(err)
	}
}

func (m machine) find() (*Engine, error) {
	env := map[string]string{"PATH": m.dir, "DOCKER_HOST": "unix://" + m.dir + "/s"}
	return Find(m.t.Context(), func(name string) string { return env[name] })
}

func (m machine) engine() *Engine {
	socket, err := net.Listen("unix", m.dir+"/s")
	if err != nil {
		m.t.Fatal(err)
	}
	defer socket.Close()

	e, err := m.find()
	if err != nil {
		m.t.Fatal(err)
	}
	return e
}

func TestCreateOutlastsDeletedImage(t *testing.T) {
	m := newMachine(t)
	m.write("deleted", "")
	if _, err := m.engine().CreateNote(t.Context(), "note", nil); err != nil {
		t.Error(err)
	}
}

func TestContainersOfABusyEngine(t *testing.T) {
	m := newMachine(t)
	e := m.engine()

	// Each listing has another container that is gone before it can be inspected.
	m.write("docker", `#!/bin/sh
case $* in
"container ls"*) echo db brief$$ ;;
*brief*) exit 1 ;;
*) echo '[{"Id": "db"}]' ;;
esac`)
	if all, err := e.Containers(t.Context()); err != nil || len(all) != 1 || all[0].ID != "db" {
		t.Errorf("got %+v and %v", all, err)
	}

	m.write("docker", "#!/bin/sh\n[ $2 = ls ] && echo db")
	if all, err := e.Containers(t.Context()); err == nil {
		t.Errorf("got %+v for a container that cannot be inspected", all)
	}
}

func TestNoEngineStartsNoProgram(t *testing.T) {
	if _, err := Find(t.Context(), func(string) string { return "" }); !errors.Is(err, ErrNone) {
		t.Errorf("without a program: got %v", err)
	}

	m := newMachine(t)
	_, err := m.find()
	if _, ran := os.Stat(m.dir + "/log"); !errors.Is(err, ErrNone) || ran == nil {
		t.Errorf("without a socket: got %v, and the program has run: %t", err, ran == nil)
	}
}

func TestRefusingEngine(t *testing.T) {
	m := newMachine(t)
	m.write("info", `{"ServerErrors": ["permission denied"]}`)
	if _, err := m.engine().Info(t.Context()); err == nil || !strings.Contains(err.Error(), "permission denied") {
		t.Errorf("got %v", err)
	}
}

// copied returns what `docker cp` sends for a directory.
func copied() string {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	_ = w.WriteHeader(&tar.Header{Name: "drover-from/", Typeflag: tar.TypeDir})
	_ = w.WriteHeader(&tar.Header{Name: "drover-from/sparse", Size: 3 << 12})
	_, _ = w.Write(append(make([]byte, 3<<12-1), 1))
	_ = w.WriteHeader(&tar.Header{Name: "drover-from/b", Typeflag: tar.TypeLink, Linkname: "drover-from/sparse"})
	_ = w.WriteHeader(&tar.Header{Name: "drover-from/c", Typeflag: tar.TypeSymlink, Linkname: "x/y"})
	_ = w.WriteHeader(&tar.Header{Name: "drover-from/null", Typeflag: tar.TypeChar})
	_ = w.Close()
	return b.String()
}

func TestArchive(t *testing.T) {
	m, source := newMachine(t), Source{Volume: "db"}
	e := m.engine()
	m.write("archive", copied())

	var out bytes.Buffer
	if err := e.Archive(t.Context(), source, &out); err != nil {
		t.Fatal(err)
	}
	var got []string
	for r := tar.NewReader(&out); ; {
		h, err := r.Next()
		if err != nil {
			break
		}
		got = append(got, h.Name+">"+h.Linkname)
	}
	if want := []string{".>", "sparse>", "b>sparse", "c>x/y"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	if size, err := e.Size(t.Context(), source, []string{"without-du"}, 1<<20); size != 4096 || err != nil {
		t.Errorf("got the size %d and %v", size, err)
	}
	if contents, err := e.Peek(t.Context(), source); contents != (Contents{}) || err != nil {
		t.Errorf("got %+v and %v", contents, err)
	}
	if log, _ := os.ReadFile(m.dir + "/log"); !strings.Contains(string(log), "type=volume,readonly,volume-nocopy") {
		t.Errorf("the volume may be changed: %s", log)
	}
}

func TestIncompleteArchiveIsAnError(t *testing.T) {
	m, source := newMachine(t), Source{Volume: "db"}
	e := m.engine()

	m.write("archive", strings.TrimSuffix(copied(), strings.Repeat("\x00", 1024)))
	if err := e.Archive(t.Context(), source, io.Discard); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("without a trailer: got %v", err)
	}

	m.write("archive", copied())
	m.write("broken", "")
	if err := e.Archive(t.Context(), source, io.Discard); err == nil || !strings.Contains(err.Error(), "lost") {
		t.Errorf("after a failure of the program: got %v", err)
	}
}

func TestStoppedEngineIsNotWoken(t *testing.T) {
	m := newMachine(t)
	socket, err := net.Listen("unix", m.dir+"/s")
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()

	env := map[string]string{"PATH": m.dir, "DOCKER_HOST": "unix://" + m.dir + "/s"}
	for units, isStopped := range map[string]bool{"active inactive": true, "active active": false, "": false} {
		m.write("systemctl", "#!/bin/sh\necho "+units)
		_, err := find(t.Context(), func(name string) string { return env[name] }, []string{m.dir + "/s"})
		if (err != nil) != isStopped || errors.Is(err, ErrNone) {
			t.Errorf("with the units %q: got %v", units, err)
		}
	}
}
