package cli

import "github.com/spf13/cobra"

// AnnotationVerbatim marks commands whose flags stop at the first argument. The remaining arguments are another
// program's command line.
const AnnotationVerbatim = "verbatim"

// SuggestFor adds words for which cmd is suggested, such as its name in other tools, and returns cmd.
func SuggestFor(cmd *cobra.Command, words ...string) *cobra.Command {
	cmd.SuggestFor = append(cmd.SuggestFor, words...)
	return cmd
}

// Walk calls visit for cmd and all of its visible descendants.
func Walk(cmd *cobra.Command, visit func(*cobra.Command)) {
	if cmd.Hidden {
		return
	}
	visit(cmd)
	for _, sub := range cmd.Commands() {
		Walk(sub, visit)
	}
}

// Annotations of commands.
const (
	AnnotationOffline = "offline" // the command contacts no agent, so it has no global flags
	AnnotationGroup   = "holder"  // the command only contains subcommands
)

// RunGroup is the RunE of a group command. It prints the help, or fails if an unknown subcommand is given.
func RunGroup(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return cmd.Help()
	}
	return UnknownCommandError(cmd, args[0])
}

// NewGroupCommand returns a command that only contains subcommands.
func NewGroupCommand(use, short, example string, verbs ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: short, Example: example, Args: cobra.ArbitraryArgs, RunE: RunGroup,
		Annotations: map[string]string{AnnotationGroup: "true"},
	}
	cmd.AddCommand(verbs...)
	return cmd
}
