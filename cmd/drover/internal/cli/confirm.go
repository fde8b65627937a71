package cli

import (
	"bufio"
	"errors"
	"fmt"
	"strings"
)

// errDeclined ends a command whose question was answered with no.
var errDeclined = errors.New("canceled")

// Confirm prompts the user and returns an error unless the answer is yes.
func (a *App) Confirm(question string) error {
	if a.answers == nil {
		a.answers = bufio.NewReader(a.In) // kept: it may have read the next answer, too
	}
	fmt.Fprintf(a.Err, "%s [y/N] ", question)
	line, err := a.answers.ReadString('\n')
	if err != nil && line == "" {
		fmt.Fprintln(a.Err)
		return errors.New("no answer on standard input; use --yes to skip the question")
	}
	switch strings.ToLower(strings.TrimSpace(line)) {
	case "y", "yes":
		return nil
	}
	return errDeclined
}
