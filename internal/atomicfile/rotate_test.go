package atomicfile

import (
	"os"
	"path/filepath"
	"testing"
)

func TestRotate(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	if err := RotateLog(path, 4); err != nil {
		t.Fatalf("without a log: %v", err)
	}
	writer, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()

	check := func(text, want string, wantErr bool) {
		t.Helper()
		if _, err := writer.WriteString(text); err != nil {
			t.Fatal(err)
		}
		err := RotateLog(path, 4)
		older, _ := os.ReadFile(path + ".1")
		current, _ := os.ReadFile(path)
		if got := string(older) + "|" + string(current); got != want || (err != nil) != wantErr {
			t.Errorf("after %q: got %q, %v; want %q", text, got, err, want)
		}
	}
	check("abcd", "|abcd", false)
	check("ef", "cdef|", false)
	check("g", "cdef|g", false)

	if err := os.MkdirAll(path+".1.tmp/blocked", 0o700); err != nil {
		t.Fatal(err)
	}
	check("hijk", "cdef|", true)
}
