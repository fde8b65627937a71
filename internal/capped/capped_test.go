package capped

import (
	"io"
	"os/exec"
	"testing"
)

func TestBuffer(t *testing.T) {
	for _, c := range []struct {
		writes     []string
		head, tail string
		truncated  bool
	}{
		{nil, "", "", false},
		{[]string{"ab", "cd"}, "abcd", "abcd", false},
		{[]string{"abc", "de", "f"}, "abcd", "cdef", true},
		{[]string{"abcdefghi", ""}, "abcd", "fghi", true},
	} {
		for b, want := range map[*Buffer]string{Head(4): c.head, Tail(4): c.tail} {
			for _, text := range c.writes {
				if n, err := io.WriteString(b, text); n != len(text) || err != nil {
					t.Errorf("write %q: %d, %v", text, n, err)
				}
			}
			if b.String() != want || b.Truncated() != c.truncated {
				t.Errorf("%q: got %q, truncated %v; want %q, %v", c.writes, b, b.Truncated(), want, c.truncated)
			}
		}
	}
}

// TestCommandOutput checks that the limit also applies to os/exec, which uses io.Copy and so prefers ReadFrom to Write.
func TestCommandOutput(t *testing.T) {
	head, tail := Head(6), Tail(7)
	cmd := exec.CommandContext(t.Context(), "sh", "-c", "seq 100000; seq 100000 >&2")
	cmd.Stdout, cmd.Stderr = head, tail
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
	if head.String() != "1\n2\n3\n" || tail.String() != "100000\n" {
		t.Errorf("got head %.20q and tail %.20q", head, tail)
	}
}

func TestTextCutsBetweenCharacters(t *testing.T) {
	for limit, want := range []string{"", "a", "a", "aü", "aü"} {
		if got := Text("aü", limit); got != want {
			t.Errorf("limit %d: got %q, want %q", limit, got, want)
		}
	}
}
