package cli

import (
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/drover-io/drover/internal/wording"
)

// NormalizeArgs rewrites -long, which users of HashiCorp tools type, to --long. Short flags (-f, -n20, -vf), flag
// values and everything after -- are unchanged. An unknown word that cannot be a short flag is also rewritten, so
// that the error shows all of it.
func NormalizeArgs(root *cobra.Command, args []string) []string {
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		return args // a completion request for an incomplete command line
	}
	flags := flagsFor(root, args)
	args = flags.moveBeforeArgument(args)
	out := make([]string, 0, len(args))
	for i := 0; i < len(args); i++ {
		arg := args[i]
		if arg == "--" || i == flags.stopAt {
			return append(out, args[i:]...)
		}
		name, _, hasValue := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		if !strings.HasPrefix(arg, "-") || name == "" {
			out = append(out, arg)
			continue
		}
		if !strings.HasPrefix(arg, "--") && len(name) > 1 && flags.isLong(name) {
			arg = "-" + flags.resolveAlias(arg, name)
		}
		out = append(out, arg)
		if f := flags.lookup(arg, name); f != nil && f.NoOptDefVal == "" && !hasValue && i+1 < len(args) {
			i++
			out = append(out, args[i]) // the flag's value, even if it starts with a dash
		}
	}
	return out
}

// commandFlags holds the flags that are valid on a command line.
type commandFlags struct {
	set    *pflag.FlagSet
	stopAt int // index of the argument at which flag parsing stops, or -1
}

// moveBeforeArgument moves the flags that directly follow the argument at stopAt in front of it, and updates stopAt.
// They cannot belong to the other program, whose name comes first.
func (f *commandFlags) moveBeforeArgument(args []string) []string {
	if f.stopAt < 0 {
		return args
	}
	end := f.stopAt + 1
	for end < len(args) && strings.HasPrefix(args[end], "-") && strings.Trim(args[end], "-") != "" {
		if f.takesNext(args[end]) {
			end++
		}
		end++
	}
	if end > len(args) { // the last flag lacks its value and must not take the argument instead
		args = slices.Concat(args[:f.stopAt], args[f.stopAt+1:])
		f.stopAt = -1
		return args
	}
	args = slices.Concat(args[:f.stopAt], args[f.stopAt+1:end], args[f.stopAt:f.stopAt+1], args[end:])
	f.stopAt = end - 1
	return args
}

// takesNext reports whether arg is a flag whose value is the next argument.
func (f *commandFlags) takesNext(arg string) bool {
	name, _, hasValue := strings.Cut(strings.TrimLeft(arg, "-"), "=")
	flag := f.set.Lookup(name)
	if flag == nil && len(name) == 1 {
		flag = f.set.ShorthandLookup(name)
	}
	return flag != nil && flag.NoOptDefVal == "" && !hasValue
}

// flagsFor returns the flags of the command that args select, including the global flags.
func flagsFor(root *cobra.Command, args []string) commandFlags {
	cmd := root
	flags := commandFlags{AllFlags(root, cmd), -1}
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		if strings.HasPrefix(args[i], "-") {
			if flags.takesNext(args[i]) {
				i++
			}
			continue
		}
		sub := Subcommand(cmd, args[i])
		if sub == nil {
			if cmd.Annotations[AnnotationVerbatim] != "" {
				flags.stopAt = i
			}
			break
		}
		cmd = sub
		flags = commandFlags{AllFlags(root, cmd), -1}
	}
	return flags
}

// AllFlags returns the flags that cmd accepts, including the global flags of root.
func AllFlags(root, cmd *cobra.Command) *pflag.FlagSet {
	set := pflag.NewFlagSet("", pflag.ContinueOnError)
	set.BoolP("help", "h", false, "")
	set.Bool("version", false, "")
	set.AddFlagSet(cmd.Flags())
	set.AddFlagSet(root.PersistentFlags())
	return set
}

// Subcommand returns the child of cmd with the given name or alias, or nil if there is none.
func Subcommand(cmd *cobra.Command, name string) *cobra.Command {
	for _, sub := range cmd.Commands() {
		if sub.Name() == name || sub.HasAlias(name) {
			return sub
		}
	}
	return nil
}

// isLong reports whether name, given with a single dash, is meant as a long flag.
func (f *commandFlags) isLong(name string) bool {
	if f.set.Lookup(name) != nil {
		return true
	}
	if f.set.ShorthandLookup(name[:1]) == nil {
		return true // an unknown flag; report its full name
	}
	var names []string
	f.set.VisitAll(func(x *pflag.Flag) { names = append(names, x.Name) })
	return len(name) > 3 && wording.Nearest(name, names) != "" // -tial is a typo of --tail, not -t with the value "ial"
}

// resolveAlias rewrites a single-dash -json to JSONInputFlag on commands that have that flag.
func (f *commandFlags) resolveAlias(arg, name string) string {
	if name == "json" && f.set.Lookup(JSONInputFlag) != nil {
		return strings.Replace(arg, name, JSONInputFlag, 1)
	}
	return arg
}

// lookup returns the flag for arg, or nil if there is none. It returns nil for combined short flags, which include
// their value.
func (f *commandFlags) lookup(arg, name string) *pflag.Flag {
	switch {
	case strings.HasPrefix(arg, "--"):
		return f.set.Lookup(name)
	case len(name) == 1:
		return f.set.ShorthandLookup(name)
	}
	return nil
}

// OptionalUint is a numeric flag that distinguishes 0 from unset. Value is nil if the flag is not set.
type OptionalUint struct{ Value *uint64 }

// Set implements pflag.Value.
func (o *OptionalUint) Set(text string) error {
	n, err := strconv.ParseUint(text, 10, 64)
	o.Value = &n
	return err
}

// String implements pflag.Value.
func (o *OptionalUint) String() string {
	if o.Value == nil {
		return ""
	}
	return strconv.FormatUint(*o.Value, 10)
}

// Type implements pflag.Value.
func (o *OptionalUint) Type() string { return "uint64" }

// Or returns the value of the flag, or n if the flag is not set.
func (o *OptionalUint) Or(n uint64) uint64 {
	if o.Value == nil {
		return n
	}
	return *o.Value
}

// JSONInputFlag is the flag that a single-dash -json selects, as in Nomad, on commands where --json selects the
// output format.
const JSONInputFlag = "json-input"
