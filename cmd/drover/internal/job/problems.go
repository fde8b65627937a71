package job

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/health/affected"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// ReadProblems returns the problems of jobs, each once. It prints an error as a warning, because the caller has
// more to show.
func ReadProblems(
	ctx context.Context, r *cli.Query, c *api.Client, namespace string, jobs ...string,
) (all api.JobProblems) {
	for _, id := range jobs {
		found, err := cli.FetchOne(ctx, r, api.QueryOptions{Namespace: namespace}, id, c.JobProblems)
		if err != nil {
			if ctx.Err() == nil && !cli.IsNotFound(err) {
				fmt.Fprintf(r.App.Err, "Warning: cannot read the problems of job %q: %v\n", id, err)
			}
			continue
		}

		all.Problems = append(all.Problems, unseenProblems(found.Problems, all.Problems)...)
		all.Warnings = append(all.Warnings, unseenProblems(found.Warnings, all.Warnings)...)
		all.Uncertified = append(all.Uncertified, found.Uncertified...)
		all.Certified = append(all.Certified, found.Certified...)
		all.More += found.More
	}
	slices.Sort(all.Uncertified)
	all.Uncertified = slices.Compact(all.Uncertified)
	return all
}

func unseenProblems(found, known []state.Problem) []state.Problem {
	return slices.DeleteFunc(found, func(p state.Problem) bool {
		return slices.ContainsFunc(known, func(k state.Problem) bool {
			return k.Subject == p.Subject && k.What == p.What
		})
	})
}

// pendingHosts returns the hosts without a certificate that no problem or warning explains.
func pendingHosts(found api.JobProblems) []string {
	return slices.DeleteFunc(slices.Clone(found.Uncertified), func(host string) bool {
		return slices.ContainsFunc(slices.Concat(found.Problems, found.Warnings), func(p state.Problem) bool {
			return p.Subject.Type == "certificate" && p.Subject.ID == host
		})
	})
}

// RootCauses returns the problems that are not the consequence of another one in the list.
func RootCauses(all []state.Problem) []state.Problem {
	return slices.DeleteFunc(slices.Clone(all), func(p state.Problem) bool {
		return p.Cause != "" && slices.ContainsFunc(all, func(cause state.Problem) bool { return cause.ID == p.Cause })
	})
}

// WriteProblems prints each cause with its consequences, and then the warnings.
func WriteProblems(w io.Writer, found api.JobProblems) {
	for _, cause := range RootCauses(found.Problems) {
		unrelated := func(p state.Problem) bool { return p.Cause == "" || p.Cause != cause.ID }
		writeProblem(w, "", &cause)
		writeConsequences(w, &cause, slices.DeleteFunc(slices.Clone(found.Problems), unrelated))
	}
	if found.More > 0 {
		fmt.Fprintf(w, "\n%s not shown.\n", cli.Plural(found.More, "problem"))
	}
	for i := range found.Warnings {
		writeProblem(w, "Warning: ", &found.Warnings[i])
	}
}

// WriteJobProblems is like WriteProblems for output that already names the job and its condition. It adds the pending
// certificates.
func WriteJobProblems(w io.Writer, namespace string, found api.JobProblems) {
	found.Problems, found.Warnings = withoutJobs(found.Problems), withoutJobs(found.Warnings)
	if len(found.Problems) > 0 {
		fmt.Fprint(w, "\nProblems")
	}
	WriteProblems(w, found)

	if hosts := pendingHosts(found); len(hosts) > 0 {
		fmt.Fprintf(w, "\nThere is no certificate for %s yet, so HTTPS does not work.\n"+
			"  It needs tls = \"auto\" or a certificate file on a node. List the orders: %s\n",
			cli.OneLine(cli.JoinNames(hosts)), wording.Command("ingress certificates", namespace))
	}
}

func withoutJobs(all []state.Problem) []state.Problem {
	all = slices.Clone(all)
	for i := range all {
		all[i].Jobs, all[i].JobCondition = nil, state.JobCondition{}
		if all[i].Kind == state.ProblemUnplaced {
			all[i].Suggestions = nil // they refer to `job why`, and repeat its advice
		}
	}
	return all
}

func writeProblem(w io.Writer, prefix string, p *state.Problem) {
	fmt.Fprintf(w, "\n%s%s", prefix, cli.OneLine(affected.Title(p)))
	if p.Since > 0 {
		fmt.Fprintf(w, " (started %s)", cli.Ago(p.Since, time.Now()))
	}
	fmt.Fprintln(w)
	writeProblemDetails(w, "  ", p, &state.Problem{})
}

func writeConsequences(w io.Writer, cause *state.Problem, consequences []state.Problem) {
	if len(consequences) > 0 {
		fmt.Fprintln(w, "  Consequences:")
	}
	for _, p := range consequences {
		fmt.Fprintf(w, "  - %s\n", cli.OneLine(affected.Title(&p)))
		writeProblemDetails(w, "    ", &p, cause)
	}
}

// writeProblemDetails writes what follows a problem's headline, without what was already shown for its cause.
func writeProblemDetails(w io.Writer, indent string, p, cause *state.Problem) {
	fmt.Fprintf(w, "%s%s\n", indent, cli.OneLine(alloc.SimplifyCheckNames(p.Why)))
	for _, line := range p.Tail {
		fmt.Fprintf(w, "%s  %s\n", indent, line)
	}
	if c := p.JobCondition.Summary; c != "" && p.Subject != cause.Subject {
		fmt.Fprintf(w, "%sCondition: %s\n", indent, cli.OneLine(c))
	}
	if len(p.Jobs) > 0 && p.Subject.Type != "job" && cause.Kind == "" {
		fmt.Fprintf(w, "%sAffected jobs: %s\n", indent, cli.OneLine(affectedJobNames(p)))
	}
	for _, s := range p.Suggestions {
		if !slices.Contains(cause.Suggestions, s) {
			fmt.Fprintf(w, "%s%s: %s\n", indent, s.Text, s.Command)
		}
	}
}

func affectedJobNames(p *state.Problem) string {
	var names []string
	for _, j := range p.Jobs {
		names = append(names, affected.Name(j.Namespace, j.ID))
	}
	if p.MoreJobs > 0 {
		names = append(names, fmt.Sprintf("and %d more", p.MoreJobs))
	}
	return strings.Join(names, ", ")
}
