package cli

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/term"
)

// maxSecretLine is the size in bytes of the longest line that ReadSecret reads, such as an invitation to many regions.
const maxSecretLine = 2 * maxEncodedRegionsBytes

// ReadSecret returns a line of standard input, or "" at its end. A terminal shows the prompt, but not the line.
func (a *App) ReadSecret(ctx context.Context, prompt string) (string, error) {
	read := func() ([]byte, error) { return bufio.NewReader(io.LimitReader(a.In, maxSecretLine)).ReadBytes('\n') }
	if f, ok := a.In.(*os.File); ok && IsTerminal(f) {
		fd := int(f.Fd())
		before, err := term.GetState(fd)
		if err != nil {
			return "", err
		}
		defer func() { _ = term.Restore(fd, before) }() // an interrupted read leaves the echo off

		fmt.Fprint(a.Err, prompt)
		defer fmt.Fprintln(a.Err)
		read = func() ([]byte, error) { return term.ReadPassword(fd) }
	}

	var line []byte
	done := make(chan error, 1)
	go func() { // if the command is interrupted, this ends with the process
		var err error
		line, err = read()
		done <- err
	}()

	select {
	case <-ctx.Done():
		return "", context.Cause(ctx)
	case err := <-done:
		if err != nil && !errors.Is(err, io.EOF) {
			return "", fmt.Errorf("read standard input: %w", err)
		}
		text, err := decodeInput("-", bytes.TrimSuffix(line, []byte("\n"))) // in UTF-16, that is half a character
		return FirstLine(text), err
	}
}
