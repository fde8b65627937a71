package apply

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/redact"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/jobspecs/sops"
	"github.com/drover-io/drover/state"
)

// GitRun holds the input of an apply that the leader runs for a stack that follows a Git repository.
type GitRun struct {
	Env         map[string]string // the items of stacks/NAME/env, which replace the environment of the process
	AgeIdentity string            // the only key for encrypted files; may be empty
	Directory   string            // see gitapply.Request
	Unconfirmed bool              // see gitapply.Request

	Warnings []string // set by the command

	namespace string // of the source
	secrets   *redact.Set
	cmd       *cobra.Command
}

// NewGitApplyCommand returns the `apply` command with the stricter rules for a run from Git.
func NewGitApplyCommand(a *cli.App, run *GitRun) *cobra.Command {
	cmd := newApplyCommand(a, run)
	run.cmd = cmd
	_ = cmd.Flags().Lookup("pin").Value.Set(api.PinKeep) // cannot fail for a string
	return cmd
}

// applyFromGit is apply with the environment of o.git, whose values it hides like those of --var.
func (o *applyOptions) applyFromGit(ctx context.Context, a *cli.App) error {
	if o.stack == "" {
		return errors.New("missing --stack, without which --prune would stop the jobs of no stack")
	}

	o.build.never, o.git.namespace = true, selectedNamespace(a)
	o.git.secrets, o.file.Environ = &redact.Set{}, []string{}
	for name, value := range o.git.Env {
		o.git.secrets.Add(value)
		o.file.Environ = append(o.file.Environ, name+"="+value)
	}
	vars, _ := o.git.cmd.Flags().GetStringArray("var") // the flag exists
	for _, assignment := range vars {
		_, value, _ := strings.Cut(assignment, "=")
		o.git.secrets.Add(value)
	}

	out, errOut := a.Out, a.Err
	a.Out, a.Err = redactingWriter{out, o.git}, redactingWriter{errOut, o.git}
	a.OnWarning = o.git.addWarning
	defer func() { a.Out, a.Err, a.OnWarning = out, errOut, nil }()

	err := o.apply(ctx, a)
	if err == nil {
		return nil
	}
	return redactedError{err, o.git.hide(err.Error())}
}

// hide replaces the values of the environment and of --var in a text.
func (r *GitRun) hide(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) { // the set truncates a long text
		out.WriteString(r.secrets.Hide(line))
	}
	return out.String()
}

type redactingWriter struct {
	to  io.Writer
	run *GitRun
}

func (w redactingWriter) Write(p []byte) (int, error) {
	_, err := io.WriteString(w.to, w.run.hide(string(p)))
	return len(p), err
}

// redactedError keeps the type of an error, for FromGit.
type redactedError struct {
	cause error
	text  string
}

func (e redactedError) Error() string { return e.text }
func (e redactedError) Unwrap() error { return e.cause }

// keys returns the keys for encrypted files.
func (o *applyOptions) keys(a *cli.App) *sops.Keys {
	if o.git != nil {
		return sops.ClusterKey(o.git.AgeIdentity)
	}
	return sops.UserKeys(a.Getenv)
}

// completeFromGit adds to the input of a project what a shell would, and the way to set a variable.
func (o *applyOptions) completeFromGit(a *cli.App, in *compose.Input) {
	if o.git == nil {
		return
	}

	dir, _ := filepath.Abs(in.Dir) // the conversion reports the error
	in.Environ = append([]string{"PWD=" + dir}, in.Environ...)

	command := "var put"
	if len(o.git.Env) > 0 { // `var put` would remove them
		command = "var set"
	}
	in.SetCommand = wording.Command(command, selectedNamespace(a), "stacks/"+o.stack+"/env")
}

// warn prints a sentence as a warning.
func (o *applyOptions) warn(a *cli.App, text string) { a.Warnf("%s.", text) }

// addWarning keeps a warning for the status of the stack.
func (r *GitRun) addWarning(text string) {
	r.Warnings = append(r.Warnings, r.hide(strings.TrimSuffix(text, ".")))
}

// checkCiphertext reports a job file that has copied encrypted values into its job, as with file(). Outside Git that is
// only a warning, because the task may decrypt them.
func (o *applyOptions) checkCiphertext(a *cli.App, path string, j *state.Job) error {
	if text, _ := json.Marshal(j); !sops.IsEncrypted(text) { // cannot fail for a job
		return nil
	}

	problem := path + ": the job contains values that SOPS has encrypted, and job files do not decrypt them"
	if o.git == nil {
		o.warn(a, problem)
		return nil
	}
	return errors.New(problem + "; store them with `drover var put`, or use filebase64 for a task that decrypts them")
}
