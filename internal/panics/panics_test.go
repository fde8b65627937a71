package panics

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestRecorder(t *testing.T) {
	var entries []string
	r := NewRecorder(func(msg string, args ...any) { entries = append(entries, fmt.Sprint(msg, args)) })
	for range 100 {
		if err := r.Do("dns", func() error { panic("boom") }); !errors.Is(err, ErrPanic) {
			t.Fatalf("got %v", err)
		}
	}
	if err := r.Do("dns", func() error { return io.EOF }); !errors.Is(err, io.EOF) {
		t.Errorf("got %v", err)
	}
	if n := r.Counts()["dns"]; n != 100 {
		t.Errorf("counted %d panics", n)
	}
	if len(entries) != 1 || !strings.Contains(entries[0], "boom") || !strings.Contains(entries[0], "TestRecorder") {
		t.Errorf("want one entry with the value and the stack, got %q", entries)
	}
}
