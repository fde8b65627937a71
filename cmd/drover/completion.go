package main

import (
	"bytes"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func newCompletion(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "completion bash|zsh|fish",
		Short: "Print a shell completion script",
		Long: `Print a script that completes commands, flags, and the IDs of jobs, allocations
and nodes. To install the script, run "drover completion install".`,
		Example: `  drover completion install
  source <(drover completion bash)    # in ~/.bashrc, with bash-completion installed
  source <(drover completion zsh)     # in ~/.zshrc, after compinit
  drover completion fish > ~/.config/fish/completions/drover.fish`,
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		ValidArgs:   cli.Shells(),
		Args:        cli.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			script, err := completionScript(cmd.Root(), args[0])
			if err != nil {
				return err
			}
			_, err = a.Out.Write(script)
			return err
		},
	}
	cmd.AddCommand(newCompletionInstall(a))
	return cmd
}

// completionScript returns the completion script for shell.
func completionScript(root *cobra.Command, shell string) ([]byte, error) {
	var b bytes.Buffer
	var err error
	switch shell {
	case "bash":
		err = root.GenBashCompletionV2(&b, true)
	case "zsh":
		err = root.GenZshCompletion(&b)
	case "fish":
		err = root.GenFishCompletion(&b, true)
	default:
		err = fmt.Errorf("unsupported shell %q: completion is available for %s", shell, cli.Join(cli.Shells()))
	}
	return b.Bytes(), err
}

func newCompletionInstall(a *cli.App) *cobra.Command {
	var remove bool
	cmd := &cobra.Command{
		Use:   "install [bash|zsh|fish]",
		Short: "Install shell completion",
		Long: `Install shell completion for the current user. The default is the shell in $SHELL.
For bash and fish, this writes a file to the shell's completion directory. For zsh,
it also adds a line to ~/.zshrc. Run the command again to update the script.`,
		Example: `  drover completion install
  drover completion install zsh
  drover completion install --remove`,
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		ValidArgs:   cli.Shells(),
		Args:        cli.RangeArgs(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			shell := filepath.Base(a.Getenv("SHELL"))
			if len(args) == 1 {
				shell = args[0]
			}
			script, err := completionScript(cmd.Root(), shell)
			if err != nil {
				return err
			}
			path, err := a.CompletionPath(shell)
			if err != nil {
				return err
			}
			if remove {
				return a.RemoveCompletion(shell, path)
			}
			return installCompletion(a, shell, path, script)
		},
	}
	cmd.Flags().BoolVar(&remove, "remove", false, "uninstall shell completion")
	return cmd
}

// zshLine returns the line for ~/.zshrc that loads the script. The trailing comment must not change, because
// cli.StripCompletionLines uses it to recognize installed lines.
func zshLine(path string) string {
	return fmt.Sprintf("[ -f %s ] && source %s # drover completion", cli.ShellQuote(path),
		cli.ShellQuote(path))
}

func installCompletion(a *cli.App, shell, path string, script []byte) error {
	if err := cli.WritePrivateFile(path, script); err != nil {
		return err
	}
	next := "Open a new shell to use completion."
	switch shell {
	case "bash":
		next = "Open a new shell to use completion. The bash-completion package is required."
	case "zsh":
		rc := filepath.Join(a.Getenv("HOME"), ".zshrc")
		if err := cli.EditLines(rc, func(lines []string) []string {
			return append(cli.StripCompletionLines(lines), zshLine(path))
		}); err != nil {
			return err
		}
		next = "Added a line to ~/.zshrc that loads the script. Keep that line after compinit."
	}
	_, err := fmt.Fprintf(a.Out, "Wrote %s. %s\n", path, next)
	return err
}
