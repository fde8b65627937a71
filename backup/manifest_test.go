package backup

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/drover-io/drover/backup/restic"
)

// repositoryThatPrints returns a repository with the snapshot "s", in which each run of restic succeeds with output.
func repositoryThatPrints(t *testing.T, output string) *restic.Repository {
	dir := t.TempDir()
	script := "#!/bin/sh\nif [ $1 = version ]; then echo restic 0.18.0; else echo '" + output + "'; fi\n"
	if err := os.WriteFile(filepath.Join(dir, "restic"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `["s"]`)
	}))
	t.Cleanup(server.Close)
	return &restic.Repository{URL: server.URL + "/", TempDir: dir}
}

func TestReadRefusesUnusableManifests(t *testing.T) {
	for text, want := range map[string]bool{
		`{"Format":1,"Backup":{"ID":"b"}}`:               true,
		`{"Format":2,"Backup":{"ID":"b"}}`:               false,
		`{"Format":1,"Backup":{}}`:                       false,
		`{"Format":1,"Backup":{"ID":"b"},"Passwords":7}`: false,
	} {
		if _, err := ReadManifest(t.Context(), repositoryThatPrints(t, text), "s"); (err == nil) != want {
			t.Errorf("%s: got %v", text, err)
		}
	}
}

func TestNoBackupWithoutTheState(t *testing.T) {
	fail := func(io.Writer) error { return io.ErrShortWrite }
	_, err := WriteManifest(t.Context(), repositoryThatPrints(t, ""), Manifest{}, fail)
	if !errors.Is(err, io.ErrShortWrite) {
		t.Errorf("got %v, want ErrShortWrite", err)
	}
}
