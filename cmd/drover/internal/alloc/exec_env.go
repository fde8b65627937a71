package alloc

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// escapeOrEnv is the value of -e, which Nomad has for the escape character and Docker for a variable.
type escapeOrEnv struct {
	pflag.Value
	env *[]string
}

// Set takes NAME=value for a variable, and anything else for the escape character.
func (f escapeOrEnv) Set(text string) error {
	if strings.Index(text, "=") > 0 {
		*f.env = append(*f.env, text)
		return nil
	}
	return f.Value.Set(text)
}

func (o execOptions) checkEnv() error {
	for _, entry := range o.env {
		if strings.Index(entry, "=") < 1 || entry[0] == '-' {
			return fmt.Errorf("invalid --env %q: write NAME=value", entry)
		}
	}
	return nil
}

// wrap returns a command that applies --env and --workdir, and then becomes the given command.
func (o execOptions) wrap(command []string) []string {
	if len(o.env) > 0 {
		command = slices.Concat([]string{"env"}, o.env, command)
	}
	if o.workDir != "" {
		const script = `cd -- "$1" || exit 126; shift; exec "$@"`
		command = slices.Concat([]string{"sh", "-c", script, "sh", o.workDir}, command)
	}
	return command
}
