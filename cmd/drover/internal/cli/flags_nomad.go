package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// ignored marks a flag that users of Nomad bring and that means nothing here. Its value says why.
const ignored = "ignored"

// nomadFlags are such flags with the reason; a "=" says that one has a value.
func nomadFlags() map[string]string {
	const tls, consul, vault = "users are identified by tokens", "jobs do not use Consul", "jobs do not use Vault"
	return map[string]string{
		"authenticate": "the link logs in where it can",
		"by-name":      "roles are known by their names",
		"all-tasks":    "all running tasks are restarted unless you name one",
		"client-cert=": tls, "client-key=": tls,
		"tls-skip-verify": "certificates are always verified; use --ca-cert",
		"consul-token=":   consul, "consul-namespace=": consul, "vault-token=": vault, "vault-namespace=": vault,
		"eval-priority=":    "the priority of the job counts",
		"evals":             "there are no evaluations; see drover job why",
		"global":            "a job belongs to one region",
		"no-shutdown-delay": "a restart does not wait for the shutdown_delay",
		"policy-override":   "there are no policies",
		"short":             "the example is short",
		"stats":             "see drover alloc stats",
		"ui":                "`drover ui` opens the web UI",
	}
}

// AddIgnoredFlags accepts the named flags for compatibility with Nomad. They are hidden, and using one prints a
// warning.
func AddIgnoredFlags(fs *pflag.FlagSet, names ...string) {
	for _, name := range names {
		why, isBool := nomadFlags()[name]
		if isBool {
			fs.Bool(name, false, "accepted for compatibility")
		} else {
			why = nomadFlags()[name+"="]
			fs.String(name, "", "accepted for compatibility")
		}
		_ = fs.MarkHidden(name)
		_ = fs.SetAnnotation(name, ignored, []string{why}) // it exists
	}
}

// warnIgnored names the flags of a command line that have no effect.
func (a *App) warnIgnored(cmd *cobra.Command) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if why := f.Annotations[ignored]; why != nil {
			fmt.Fprintf(a.Err, "Warning: --%s has no effect: %s.\n", f.Name, strings.Join(why, ""))
		}
	})
}
