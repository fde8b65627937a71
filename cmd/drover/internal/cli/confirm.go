package cli

import (
	"bufio"
	"errors"
	"fmt"
	"strings"
)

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
