package lossy

import (
	"io"
	"strings"
	"syscall"
	"testing"
)

// logFile fails to write the text "lost".
type logFile struct{ strings.Builder }

func (f *logFile) Close() error { return nil }

func (f *logFile) Write(p []byte) (int, error) {
	if string(p) == "lost" {
		return 0, syscall.ENOSPC
	}
	return f.Builder.Write(p)
}

func TestCopyDropsOnlyTheFailedWrite(t *testing.T) {
	var log logFile
	err := Copy(&log, io.MultiReader(strings.NewReader("a"), strings.NewReader("lost"), strings.NewReader("b")))
	if got := log.String(); err != nil || got != "ab" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestStopCopiesTheRestWhileThePipeIsOpen(t *testing.T) {
	for size := 1; size <= 1<<20; size *= 4 {
		var log logFile
		w, stop, err := Pipe(&log)
		if err != nil {
			t.Fatal(err)
		}

		_, err = w.Write(make([]byte, size))
		stop()
		w.Close()
		if err != nil || log.Len() != size {
			t.Errorf("got %d of %d bytes, %v", log.Len(), size, err)
		}
	}
}
