package cli

import (
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/drover-io/drover/internal/nearest"
)

// NormalizeArgs rewrites -long, which users of HashiCorp tools type, to --long. Short flags (-f, -n20, -vf), flag
// values and everything after -- are unchanged. An unknown word that cannot be a short flag is also rewritten, so
// that the error shows all of it.
func NormalizeArgs(root *cobra.Command, args []string) []string {
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		return args // the shell asks about a line that is being written
	}
	flags := flagsOf(root, args)
	out := make([]string, 0, len(args))
	for i := 0; i < len(args); i++ {
		arg := args[i]
		if arg == "--" || i == flags.ends {
			return append(out, args[i:]...)
		}
		name, _, hasValue := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		if !strings.HasPrefix(arg, "-") || name == "" {
			out = append(out, arg)
			continue
		}
		if !strings.HasPrefix(arg, "--") && len(name) > 1 && flags.long(name) {
			arg = "-" + flags.meant(arg, name)
		}
		out = append(out, arg)
		if f := flags.of(arg, name); f != nil && f.NoOptDefVal == "" && !hasValue && i+1 < len(args) {
			i++
			out = append(out, args[i]) // its value, whatever it looks like
		}
	}
	return out
}

// flagWords are the flags that a command line may have.
type flagWords struct {
	set  *pflag.FlagSet
	ends int // position of the argument that ends them; -1 for none
}

// flagsOf are the flags of the command that a command line names, and the global ones.
func flagsOf(root *cobra.Command, args []string) flagWords {
	cmd := root
	flags := flagWords{AllFlags(root, cmd), -1}
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		name, _, hasValue := strings.Cut(strings.TrimLeft(args[i], "-"), "=")
		if strings.HasPrefix(args[i], "-") {
			f := flags.set.Lookup(name)
			if f == nil && len(name) == 1 {
				f = flags.set.ShorthandLookup(name)
			}
			if f != nil && f.NoOptDefVal == "" && !hasValue {
				i++
			}
			continue
		}
		sub := Subcommand(cmd, args[i])
		if sub == nil {
			if cmd.Annotations[AnnotationVerbatim] != "" {
				flags.ends = i
			}
			break
		}
		cmd = sub
		flags = flagWords{AllFlags(root, cmd), -1}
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

// long reports whether a word after one dash is meant as a long flag.
func (f flagWords) long(name string) bool {
	if f.set.Lookup(name) != nil {
		return true
	}
	if f.set.ShorthandLookup(name[:1]) == nil {
		return true // an unknown flag, whole
	}
	var names []string
	f.set.VisitAll(func(x *pflag.Flag) { names = append(names, x.Name) })
	return len(name) > 3 && nearest.Name(name, names) != "" // -tial is no template "ial"
}

// meant is an argument with the flag that is meant by one dash: -json is the format of a job file where there is one.
func (f flagWords) meant(arg, name string) string {
	if name == "json" && f.set.Lookup(JSONInputFlag) != nil {
		return strings.Replace(arg, name, JSONInputFlag, 1)
	}
	return arg
}

// of finds the flag of an argument, nil for none. Combined short flags contain their value.
func (f flagWords) of(arg, name string) *pflag.Flag {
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

// Set reads the flag's value.
func (o *OptionalUint) Set(text string) error {
	n, err := strconv.ParseUint(text, 10, 64)
	o.Value = &n
	return err
}

// String is the flag's value.
func (o *OptionalUint) String() string {
	if o.Value == nil {
		return ""
	}
	return strconv.FormatUint(*o.Value, 10)
}

// Type is the flag's type for error messages.
func (o *OptionalUint) Type() string { return "uint64" }

// Or returns the value of the flag, or n if the flag is not set.
func (o *OptionalUint) Or(n uint64) uint64 {
	if o.Value == nil {
		return n
	}
	return *o.Value
}

// JSONInputFlag is the flag that a single-dash -json stands for, as in Nomad, on commands where --json selects the
// output format.
const JSONInputFlag = "json-input"
