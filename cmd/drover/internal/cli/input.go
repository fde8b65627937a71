package cli

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/drover-io/drover/internal/textfile"
)

// ReadInput reads at most limit bytes from a file, or from standard input if path is "-".
func (a *App) ReadInput(path string, limit int64) ([]byte, error) {
	if a.inputs != nil {
		return a.inputs.file(path, func() ([]byte, error) { return readInput(a.inputs.in, path, limit) })
	}
	return readInput(a.In, path, limit)
}

// ReadText is like ReadInput, but decodes the input with package textfile.
func (a *App) ReadText(path string, limit int64) (string, error) {
	data, err := a.ReadInput(path, limit)
	if err != nil {
		return "", err
	}
	return decodeInput(path, data)
}

func decodeInput(path string, data []byte) (string, error) {
	text, err := textfile.Decode(data)
	if err != nil {
		return "", fmt.Errorf("%s: %w", inputName(path), err)
	}
	return string(text), nil
}

func inputName(path string) string {
	if path == "-" {
		return "standard input"
	}
	return path
}

func readInput(in io.Reader, path string, limit int64) ([]byte, error) {
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }() // read-only
		in = f
	}
	data, err := io.ReadAll(io.LimitReader(in, limit+1))
	if err == nil && int64(len(data)) > limit {
		err = fmt.Errorf("%s is larger than %d bytes", inputName(path), limit)
	}
	return data, err
}

// FirstLine returns the first line of text without surrounding white space.
func FirstLine(text string) string {
	line, _, _ := strings.Cut(strings.TrimLeft(text, "\r\n"), "\n")
	return strings.TrimSpace(line)
}
