package runtime

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"testing"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/testing/linkswap"
	"github.com/drover-io/drover/state"
)

func TestTaskFilesFollowNoLinks(t *testing.T) {
	const rel = "alloc/data/file"
	file := func(dir string) TaskFile { return TaskFile{Root: dir, Path: rel, UID: -1, GID: -1} }
	tasks := []state.Task{{Name: "web"}}

	for name, op := range map[string]func(dir string) error{
		"directories": func(dir string) error { return makeTaskDirs(dir, tasks) },
		"read":        func(dir string) error { _, err := file(dir).read(); return err },
		"write":       func(dir string) error { return file(dir).write([]byte("new"), 0o666) },
		"overwrite":   func(dir string) error { return file(dir).overwrite([]byte("new"), 0o666) },
		"chown":       func(dir string) error { return file(dir).chown(os.Getuid(), os.Getgid()) },
		"unlink":      func(dir string) error { return unlinkBelow(dir, rel, 0) },
		"secrets":     func(dir string) error { return GiveSecrets(dir+"/alloc", 7, 7) },
		"payload": func(dir string) error {
			return writePayload(dir+"/alloc", &state.DispatchPayload{File: "data/file"}, "bmV3")
		},
		"artifact": func(dir string) error {
			fetched := TaskFile{Root: dir, Path: Fetched + "/file", UID: -1, GID: -1}
			return errs.First(fetched.write(nil, 0o644), (&alloc{dir: dir}).installArtifact(dir, "alloc/data"),
				chownDownloaded(dir, "alloc/data", 7, 7))
		},
		"socket": func(dir string) error {
			socket, err := newTaskAPIListener().Open(dir, rel, "web", "default")
			socket.Close()
			return err
		},
	} {
		t.Run(name, func(t *testing.T) { linkswap.Run(t, "alloc", "data/file", op) })
	}

	linkswap.Run(t, "alloc", "tmp/file", func(dir string) error { return removeSecrets(dir, tasks) })
}

func TestFileAccessFollowsNoLinks(t *testing.T) {
	var upload bytes.Buffer
	w := tar.NewWriter(&upload)
	if err := errors.Join(w.WriteHeader(&tar.Header{Name: "sub/file", Mode: 0o666}), w.Close()); err != nil {
		t.Fatal(err)
	}

	for name, op := range map[string]func(*Files) error{
		"list":   func(f *Files) error { _, err := f.List("alloc/data/sub"); return err },
		"pack":   func(f *Files) error { return f.Pack(t.Context(), "alloc", io.Discard) },
		"unpack": func(f *Files) error { return f.Unpack(t.Context(), "alloc/data", bytes.NewReader(upload.Bytes())) },
		"open": func(f *Files) error {
			file, err := f.Open("alloc/data/sub/file")
			return errs.First(err, file.Close())
		},
	} {
		t.Run(name, func(t *testing.T) {
			linkswap.Run(t, "alloc", "data/sub/file", func(dir string) error { return op(&Files{dir: dir}) })
		})
	}
}

func TestLogsFollowNoLinks(t *testing.T) {
	rel := logPath("web", Stdout)
	linkswap.Run(t, "alloc", "logs/web.stdout", func(dir string) error { return makeLog(dir, rel) })

	linkswap.Run(t, "alloc", "logs/web.stdout", func(dir string) error {
		if err := adoptLog(dir, rel); err != nil {
			t.Errorf("a task caused an error, which would become a condition of the node: %v", err)
		}
		_, trimErr := trimFile(dir, rel, logLimit{maxSize: 1}, punchHole)
		_, err := lastLines(dir, rel, 0)
		return errors.Join(trimErr, err)
	})
}

func TestStartRestoresTheSharedLog(t *testing.T) {
	dir, rel := t.TempDir(), logPath("web", Stdout)
	shared := TaskFile{Root: dir, Path: sharedLogPath(rel), UID: -1, GID: -1}
	err := errors.Join(shared.write([]byte("from an older agent"), 0o640), makeLog(dir, rel),
		shared.write([]byte("replaced"), 0o640), makeLog(dir, rel))

	if got, _ := shared.read(); err != nil || string(got) != "from an older agent" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestArtifactCannotPutLinksAmongLogs(t *testing.T) {
	for to, refused := range map[string]bool{"alloc": true, "alloc/logs": true, "alloc/data": false} {
		dir := t.TempDir()
		fetched := dir + "/" + Fetched
		err := errors.Join(makeTaskDirs(dir, nil), os.MkdirAll(fetched+"/logs", 0o755),
			os.Symlink("file", fetched+"/a.stdout"), os.Symlink("file", fetched+"/logs/a.stdout"))
		if err != nil {
			t.Fatal(err)
		}

		if err := (&alloc{dir: dir}).installArtifact(dir, to); errors.Is(err, ErrNotRetryable) != refused {
			t.Errorf("%s: got %v, want refused = %t", to, err, refused)
		}
	}
}
