package compose

import (
	"fmt"
	"strings"
	"testing"
)

func TestReadEnv(t *testing.T) {
	for text, want := range map[string]string{
		"\ufeff# c\r\nexport A=\"x #9\"\r\nB='$A' # c\r\n": "map[A:x #9 B:$A] [] <nil>",
		"B=${A}-$OUTER\nUNSET\nOUTER":                      "map[A:first B:first-shell OUTER:shell] [] <nil>",
		"A=x$hunter2":                                      "map[A:x] [.env: a value has a $NAME",
		"B=1\nA=\"hunter2":                                 "invalid line",
		"hunter2!\n":                                       ".env:1: invalid line",
		"A=${hunter2":                                      ".env: invalid line",
		"A=hunter2\x00":                                    ".env: line 1, column 10: the text has a NUL byte",
		"A=1\rB=2\r":                                       "map[A:1 B:2]",
		"A=hunter2\xe9":                                    ".env: line 1, column 10: the text is not UTF-8",
		"# caf\xe9\nB=2":                                   ".env: line 1, column 6: the text is not UTF-8",
		strings.Repeat("A=$A$A\n", 40):                     "insert more than 16 MiB",
		"=hunter2":                                         ".env:1: invalid line",
		"A=${B:?hunter2}":                                  "B is not set",
	} {
		files := []Source{{Name: "base.env", Text: []byte("A=first")}, {Name: ".env", Text: []byte(text)}}
		got := fmt.Sprint(ReadEnv(files, []string{"OUTER=shell"}))
		if !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%q: got %s, want %s and no value in a message", text, got, want)
		}
	}
}
