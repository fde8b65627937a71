package cli

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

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

// errDeclined is returned when the user answers no to a prompt.
var errDeclined = errors.New("canceled")

// Confirm prompts the user and returns an error unless the answer is yes.
func (a *App) Confirm(question string) error {
	if a.promptReader == nil {
		a.promptReader = bufio.NewReader(a.In) // reused, because it may have buffered the next answer
	}
	fmt.Fprintf(a.Err, "%s [y/N] ", question)
	line, err := a.promptReader.ReadString('\n')
	if err != nil && line == "" {
		fmt.Fprintln(a.Err)
		return errors.New("cannot read a confirmation from standard input; use --yes to skip the prompt")
	}
	switch strings.ToLower(strings.TrimSpace(line)) {
	case "y", "yes":
		return nil
	}
	return errDeclined
}

// Choose prompts the user until the answer is one of the choices, or the start of one. There is no default.
func (a *App) Choose(choices ...string) (string, error) {
	if a.promptReader == nil {
		a.promptReader = bufio.NewReader(a.In)
	}

	for {
		fmt.Fprintf(a.Err, "[%s] ", strings.Join(choices, "/"))
		line, err := a.promptReader.ReadString('\n')
		answer := strings.ToLower(strings.TrimSpace(line))
		for _, choice := range choices {
			if answer != "" && strings.HasPrefix(choice, answer) {
				return choice, nil
			}
		}

		if err != nil {
			fmt.Fprintln(a.Err)
			return "", errDeclined
		}
	}
}
