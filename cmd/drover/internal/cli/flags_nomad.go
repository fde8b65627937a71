package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// annotationIgnored marks a Nomad flag that has no effect in Drover. The annotation's value is the reason.
const annotationIgnored = "ignored"

// nomadFlags maps ignored Nomad flags to the reason. A trailing "=" marks a flag that takes a value.
func nomadFlags() map[string]string {
	const tls, consul, vault = "users are identified by tokens", "jobs do not use Consul", "jobs do not use Vault"
	return map[string]string{
		"authenticate": "the link logs you in automatically when possible",
		"by-name":      "roles are always identified by name",
		"all-tasks":    "all running tasks are restarted unless a task is specified",
		"client-cert=": tls, "client-key=": tls,
		"tls-skip-verify": "certificates are always verified; use --ca-cert",
		"consul-token=":   consul, "consul-namespace=": consul, "vault-token=": vault, "vault-namespace=": vault,
		"eval-priority=":    "the job's priority is used",
		"evals":             "Drover has no evaluations; see drover job why",
		"global":            "a job belongs to one region",
		"no-shutdown-delay": "a restart does not wait for shutdown_delay",
		"policy-override":   "Drover has no Sentinel policies",
		"short":             "the example is always short",
		"stats":             "see drover alloc stats",
		"type=":             "a name identifies a volume of any type",
		"ui":                "`drover ui` opens the web UI",
	}
}

// AddIgnoredFlags accepts the named flags for compatibility with Nomad. They are hidden, and using one prints a
// warning.
func AddIgnoredFlags(fs *pflag.FlagSet, names ...string) {
	for _, name := range names {
		reason, isBool := nomadFlags()[name]
		if isBool {
			fs.Bool(name, false, "accepted for compatibility")
		} else {
			reason = nomadFlags()[name+"="]
			fs.String(name, "", "accepted for compatibility")
		}
		_ = fs.MarkHidden(name)
		_ = fs.SetAnnotation(name, annotationIgnored, []string{reason}) // cannot fail: the flag is defined above
	}
}

// warnIgnored prints a warning for each ignored flag that was set.
func (a *App) warnIgnored(cmd *cobra.Command) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if reason := f.Annotations[annotationIgnored]; reason != nil {
			fmt.Fprintf(a.Err, "Warning: --%s has no effect: %s.\n", f.Name, strings.Join(reason, ""))
		}
	})
}
