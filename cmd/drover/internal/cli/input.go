package cli

import (
	"fmt"
	"io"
	"os"
	"strings"
)

// byteOrderMark is written by some editors at the start of a file.
const byteOrderMark = "\ufeff"

// ReadInput reads at most limit bytes from a file, or from standard input if path is "-".
func (a *App) ReadInput(path string, limit int64) ([]byte, error) {
	if a.inputs != nil {
		return a.inputs.file(path, func() ([]byte, error) { return readInput(a.inputs.in, path, limit) })
	}
	return readInput(a.In, path, limit)
}

func readInput(stdin io.Reader, path string, limit int64) ([]byte, error) {
	in, name := stdin, "standard input"
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }() // read-only
		in, name = f, path
	}
	data, err := io.ReadAll(io.LimitReader(in, limit+1))
	if err == nil && int64(len(data)) > limit {
		err = fmt.Errorf("%s is larger than %d bytes", name, limit)
	}
	return data, err
}

// FirstLine returns the first line of text without surrounding white space.
func FirstLine(text string) string {
	line, _, _ := strings.Cut(strings.TrimLeft(text, "\r\n"+byteOrderMark), "\n")
	return strings.TrimSpace(line)
}
