package cli

import "fmt"

// Exit codes common to all commands.
const (
	ExitFailure        = 1
	ExitUnknownCommand = 127 // the command does not exist
	ExitInterrupted    = 130
)

// ExitCode is an error that only sets the exit code. The command has already printed its message.
type ExitCode int

// Error implements the error interface.
func (e ExitCode) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// ExitError is an error that is printed and sets a specific exit code.
type ExitError struct {
	Err  error
	Code int
}

// Error returns the message of the underlying error.
func (e ExitError) Error() string { return e.Err.Error() }

// Unwrap returns the underlying error.
func (e ExitError) Unwrap() error { return e.Err }
