package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestErrorsOfOtherSystemsAreFound(t *testing.T) {
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"go.mod":     {Data: []byte("module m\ngo 1.26\n")},
		"main.go":    {Data: []byte(`package main; import "m/lib"; func main() { lib.Stop() }`)},
		"lib/lib.go": {Data: []byte(`package lib; import "syscall"; func Stop() { syscall.Kill(0, 0) }`)},
	})
	if err != nil {
		t.Fatal(err)
	}

	for system, want := range map[string]string{"darwin": "<nil>", "windows": "undefined: syscall.Kill"} {
		t.Setenv("GOOS", system)
		if _, err := load(dir, ".", true); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", system, err, want)
		}
	}
}
