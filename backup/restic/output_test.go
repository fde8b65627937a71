package restic

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestOnlyVanishedFilesAreExcused(t *testing.T) {
	dir := t.TempDir()
	expect(t, os.WriteFile(filepath.Join(dir, "unreadable"), nil, 0o600), nil)
	for _, c := range []struct {
		live  bool
		items []string
		want  error
	}{
		{true, []string{"gone", dir + "/gone"}, nil},
		{true, []string{"gone", "unreadable"}, ErrIncomplete},
		{true, nil, ErrIncomplete},
		{false, []string{"gone"}, ErrIncomplete},
	} {
		src := Source{Dir: dir, Live: c.live}
		r := &report{excuse: func(m message) bool { return src.vanished(m.Item, time.Now()) }}
		for _, item := range c.items {
			r.add(fmt.Appendf(nil, `{"message_type":"error","error":{},"during":"archival","item":%q}`, item))
		}
		expect(t, r.result(exitIncomplete, nil), c.want)
	}
}

func TestFindFollowsAnInstallation(t *testing.T) {
	var finder Finder
	for version, want := range map[string]error{"0.12.1": ErrNotInstalled, "0.14.0": nil, "1.0.0-dev": nil} {
		dir := t.TempDir()
		t.Setenv("PATH", dir)
		_, err := finder.Find()
		expect(t, err, ErrNotInstalled)

		expect(t, os.WriteFile(dir+"/restic", []byte("#!/bin/sh\necho restic "+version+" compiled\n"), 0o700), nil)
		_, err = finder.Find()
		expect(t, err, want)
	}
}

func FuzzReport(f *testing.F) {
	f.Add("a\nb\nc\nd\nFatal: \x1b[2Ke\n" + `{"message_type":"error","error":{"Err":5},"item":"a\nb"}` + "\n")
	f.Fuzz(func(t *testing.T, output string) {
		var r report
		fmt.Fprint(&lineWriter{line: r.add}, output)
		if text := r.result(exitFailed, nil).Error(); len(text) > 4096 || strings.ContainsAny(text, "\n\x1b") {
			t.Errorf("the error is not one short line: %q", text)
		}
	})
}
