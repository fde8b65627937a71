package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
)

// FormatError formats an error for the user, with a hint on how to resolve it.
func FormatError(a *App, err error) string {
	var e *api.Error
	if !errors.As(err, &e) {
		return rewriteExclusiveFlagsError(err.Error())
	}
	if text := a.explainConnection(err); text != "" && e.Code == api.CodeUnreachable {
		return strings.Replace(err.Error(), e.Error(), text, 1)
	}
	text := strings.Replace(err.Error(), e.Error(), e.Message, 1) // keep the wrapping text, drop the hint
	if url := a.Target.URL; url != "" && strings.Contains(e.Message, url) {
		text = strings.Replace(text, url, fmt.Sprintf("%s (%s)", url, a.Target.Source), 1)
	}
	if next := errorHint(a, e, err); next != "" {
		text += "\n  " + UpperFirst(next)
	}
	return text
}

// rewriteExclusiveFlagsError shortens cobra's error for mutually exclusive flags. Other messages are returned
// unchanged.
func rewriteExclusiveFlagsError(text string) string {
	_, given, found := strings.Cut(text, "none of the others can be; [")
	if !found {
		return text
	}
	flags := strings.Fields(strings.TrimSuffix(given, "] were all set"))
	return "--" + strings.Join(flags, " and --") + " cannot be used together"
}

// errorHint returns the suggested next step for the API error e in err, phrased for command line users.
func errorHint(a *App, e *api.Error, err error) string {
	switch {
	case errors.Is(err, http.ErrSchemeMismatch):
		return "this agent does not use TLS: use http:// instead of https://"
	case e.Code == api.CodeUnreachable && a.Target.URL != "" && strings.Contains(e.Message, a.Target.URL):
		return cmp.Or(missingPortHint(a.Target.URL), a.Target.Hint)
	case e.Code == api.CodeUnknownOutcome:
		return "check whether the change was applied before you retry"
	case e.Code == api.CodeNotFound && a.CurrentNamespace() != "" && a.CurrentNamespace() != api.AllNamespaces &&
		!strings.HasSuffix(e.Next, " -A`"): // the hint already suggests all namespaces
		return strings.TrimSpace(e.Next + fmt.Sprintf(" (searched namespace %q; use --namespace '*' for all)",
			a.CurrentNamespace()))
	}
	if hint := a.wrongRegionHint(e); hint != "" {
		return hint
	}
	next, _, _ := strings.Cut(e.Next, " or GET /v1/") // drop the API path; the command is enough
	return next
}

// MisspelledError is the error for an unknown command if it suggests a similar one.
type MisspelledError struct{ error }

// UnknownCommandError returns the error for a word that is not a subcommand of cmd.
func UnknownCommandError(cmd *cobra.Command, word string) error {
	var names []string
	suggestions := map[string]string{}
	for _, sub := range cmd.Commands() {
		if sub.Hidden {
			continue
		}
		names = append(names, sub.Name())
		for _, alias := range sub.SuggestFor {
			suggestions[alias] = sub.Name()
		}
	}
	text := fmt.Sprintf("`%s` has no command %q", cmd.CommandPath(), word)
	near := suggestions[word]
	foreignHint := cmp.Or(ForeignCommands()[cmd.Name()+" "+word], ForeignCommands()[word])
	if near == "" && foreignHint != "" {
		return ExitError{fmt.Errorf("%s\n  %s", text, UpperFirst(foreignHint)), ExitUnknownCommand}
	}
	matches := commandsNamed(cmd, word)
	if near == "" && len(matches) > 0 {
		text += fmt.Sprintf("; did you mean %s?", strings.Join(matches, " or "))
	} else if near = cmp.Or(near, wording.Nearest(word, names)); near != "" {
		text += fmt.Sprintf("; did you mean `%s %s`?", cmd.CommandPath(), near)
	}

	err := fmt.Errorf("%s\n  See `%s --help`", text, cmd.CommandPath())
	if near != "" || len(matches) > 0 {
		err = MisspelledError{err}
	}
	return ExitError{err, ExitUnknownCommand}
}

// FlagError explains a flag parsing error and suggests the correct flag.
func FlagError(cmd *cobra.Command, err error) error {
	var invalid *pflag.InvalidValueError
	if errors.As(err, &invalid) {
		f := invalid.GetFlag()
		want := map[string]string{
			"int": "an integer", "int64": "an integer", "uint64": "a non-negative integer",
			"bool":     "true or false",
			"duration": "a duration such as 30s or 5m",
		}[f.Value.Type()]
		if want != "" {
			return fmt.Errorf("--%s must be %s, not %q\n  See `%s --help`",
				f.Name, want, invalid.GetValue(), cmd.CommandPath())
		}
		err = fmt.Errorf("--%s: %w", f.Name, errors.Unwrap(err))
	}
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) {
		return fmt.Errorf("%w\n  See `%s --help`", err, cmd.CommandPath())
	}
	if words := cmd.Flags().Args(); cmd.Annotations[AnnotationGroup] != "" && len(words) > 0 {
		return UnknownCommandError(cmd, words[0]) // the flag belongs to an unknown subcommand
	}
	name := unknown.GetSpecifiedName()
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	text := fmt.Sprintf("`%s` has no flag --%s", cmd.CommandPath(), name)
	if unknown.GetSpecifiedShortnames() != "" {
		text = fmt.Sprintf("`%s` has no flag -%s", cmd.CommandPath(), name)
	}
	if near := wording.Nearest(name, names); near != "" {
		text += fmt.Sprintf("; did you mean --%s?", near)
	}
	return fmt.Errorf("%s\n  See `%s --help`", text, cmd.CommandPath())
}

// RangeArgs returns a validator for the number of positional arguments.
func RangeArgs(minArgs, maxArgs int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < minArgs:
			line := strings.TrimSuffix(cmd.UseLine(), " [flags]")
			return fmt.Errorf("missing argument, usage: %s\n  See `%s --help`", line, cmd.CommandPath())
		case len(args) > maxArgs && maxArgs == 0:
			return fmt.Errorf("`%s` takes no arguments, got %q\n  See `%s --help`",
				cmd.CommandPath(), args[0], cmd.CommandPath())
		case len(args) > maxArgs:
			return fmt.Errorf("`%s` takes at most %s, got extra argument %q\n  See `%s --help`",
				cmd.CommandPath(), Plural(maxArgs, "argument"), args[maxArgs], cmd.CommandPath())
		case len(args) > 0 && args[0] == "": // an empty prefix would match everything
			return fmt.Errorf("the first argument is empty; is a shell variable unset?\n  See `%s --help`",
				cmd.CommandPath())
		}
		return nil
	}
}

// WithHint adds a suggested next step to an error that has none.
func WithHint(err error, next string) error {
	var e *api.Error
	if !errors.As(err, &e) || e.Next != "" {
		return err
	}
	return api.NewError(e.Code, next, "%s", e.Message)
}

// IsNotFound reports whether err means that the requested object does not exist.
func IsNotFound(err error) bool { return errors.Is(err, api.ErrNotFound) }

// NeedsLinux returns the error of a command that this system cannot run.
func NeedsLinux(cmd *cobra.Command) error {
	return fmt.Errorf("`%s` needs Linux\n  Run it on a node. On this system, drover is only a client; connect it to a "+
		"cluster with `drover login`", cmd.CommandPath())
}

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

// IsTemporary reports whether a retry, possibly on another server, may succeed.
func IsTemporary(err error) bool {
	var apiErr *api.Error
	return !errors.As(err, &apiErr) || apiErr.Status() > 500 || apiErr.Code == api.CodeBusy
}

const (
	// RetryTimeout is how long a command tolerates an unreachable cluster, such as during an election or an agent
	// restart.
	RetryTimeout = 30 * time.Second
	// RetryInterval is the delay between attempts.
	RetryInterval = 300 * time.Millisecond
)
