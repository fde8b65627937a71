package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func newJobStatus(a *app) *cobra.Command {
	var s output
	var o jobStatusOptions
	r := &query{app: a}
	cmd := &cobra.Command{
		Use:   "status [job]",
		Short: "List jobs, or show one with its allocations",
		Example: `  drover job status
  drover job status hello
  drover job status -t '{{range .}}{{.ID}} {{end}}'
  drover job status -w hello`,
		SuggestFor: []string{"list", "ls", "ps", "get", "describe", "inspect", "allocs"},
		Args:       arguments(0, 1),
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			if len(args) == 0 {
				return listJobs(ctx, r, c, s)
			}
			return showJob(ctx, r, c, args[0], s, o)
		}),
		ValidArgsFunction: a.completeJobs,
	}
	s.addFlags(cmd)
	r.addFlags(cmd)
	r.addFilter(cmd)
	cmd.Flags().BoolVarP(&o.verbose, "verbose", "v", false, "show full IDs")
	cmd.Flags().BoolVar(&o.all, "all-allocs", false, "include replaced allocations")
	cmd.Flags().BoolVar(&o.short, "short", false, "leave out the allocations")
	ignore(cmd.Flags(), "evals", "ui")
	return cmd
}

// jobStatusOptions select what is shown of a job.
type jobStatusOptions struct{ verbose, all, short bool }

func listJobs(ctx context.Context, r *query, c *api.Client, s output) error {
	jobs, err := fetchAll(ctx, r, r.listed(), c.Jobs)
	if err != nil {
		return err
	}
	l := jobList(r.app.inNamespace() == api.AllNamespaces)
	l.items, l.empty = jobs, noJobs(r.app.inNamespace())
	return printList(r.app.out, s, l)
}

// jobList lists jobs; everywhere says whether they may belong to several namespaces.
func jobList(everywhere bool) list[api.JobListItem] {
	return list[api.JobListItem]{
		name: func(j api.JobListItem) string { return j.ID },
		columns: []column[api.JobListItem]{
			{head: "ID", cell: func(j api.JobListItem) string { return j.ID }},
			{head: "Namespace", wide: !everywhere, cell: func(j api.JobListItem) string { return j.Namespace }},
			{head: "Type", spare: 1, cell: jobType},
			{head: "Priority", spare: 2, cell: func(j api.JobListItem) string { return strconv.Itoa(j.Priority) }},
			{head: "Status", cell: func(j api.JobListItem) string {
				return jobStatusWords(j.Status, j.Stop, queued(j.JobSummary))
			}},
			{head: "Submit Date", cell: func(j api.JobListItem) string { return when(j.SubmitTime) }},
			{head: "Version", wide: true, cell: func(j api.JobListItem) string {
				return strconv.FormatUint(j.Version, 10)
			}},
			{head: "Running", wide: true, cell: func(j api.JobListItem) string {
				return strconv.Itoa(running(j.JobSummary))
			}},
			{head: "Node Pool", wide: true, cell: func(j api.JobListItem) string { return j.NodePool }},
			{head: "Datacenters", wide: true, cell: func(j api.JobListItem) string {
				return strings.Join(j.Datacenters, ",")
			}},
			{head: "Running/Wanted", cell: func(j api.JobListItem) string {
				if j.Status == state.JobStatusDead || startsRuns(&j) {
					return "-"
				}
				return fmt.Sprintf("%d/%d", running(j.JobSummary), summed(j.JobSummary, func(g api.GroupSummary) int {
					return g.Wanted
				}))
			}},
			{head: "Restarts", cell: func(j api.JobListItem) string {
				return strconv.Itoa(summed(j.JobSummary, func(g api.GroupSummary) int { return g.Restarts }))
			}},
		},
	}
}

func noJobs(namespace string) string {
	if namespace != "" && namespace != api.AllNamespaces {
		return fmt.Sprintf("No jobs in namespace %q. `drover job status --namespace '*'` lists all.", namespace)
	}
	return "No jobs. `drover job init` writes an example, `drover job run` runs it."
}

// jobStatusWords adds details to the status of a job.
func jobStatusWords(status string, stopped bool, unplaced int) string {
	switch {
	case stopped:
		return status + " (stopped)"
	case unplaced > 0:
		return fmt.Sprintf("%s (%d not placed)", status, unplaced)
	}
	return status
}

// summed adds a figure of all groups up.
func summed(s api.JobSummary, of func(api.GroupSummary) int) int {
	n := 0
	for _, g := range s.Summary {
		n += of(g)
	}
	return n
}

func running(s api.JobSummary) int {
	return summed(s, func(g api.GroupSummary) int { return g.Running })
}

func queued(s api.JobSummary) int { return summed(s, func(g api.GroupSummary) int { return g.Queued }) }

// maxSuggested bounds the changes that `job status` suggests for a group; `job why` lists them all.
const maxSuggested = 3

// jobStatus is what `job status` shows of one job.
type jobStatus struct {
	*api.JobView
	Allocations []api.AllocListItem
	Explanation *state.Explanation `json:",omitempty"` // if allocations cannot be placed
	LastCrash   *lastCrash         `json:",omitempty"` // if allocations failed and are not replaced yet
	Children    []api.JobListItem  `json:",omitempty"` // the runs of a job that starts some

	Deployment  *api.DeploymentView `json:",omitempty"` // of the current version
	LastFailure *lastFailure        `json:",omitempty"` // of a task that is or was restarted, or has been replaced
}

func showJob(ctx context.Context, r *query, c *api.Client, prefix string, s output, o jobStatusOptions) error {
	found, err := find(ctx, r, api.QueryOptions{}, prefix, c.FindJob)
	if err != nil {
		return err
	}
	q := api.QueryOptions{Namespace: found.Namespace}
	job, err := fetch(r, q, func(q api.QueryOptions) (*api.JobView, api.QueryMeta, error) {
		return c.Job(ctx, found.ID, q)
	})
	if err != nil {
		return err
	}
	allocs, err := fetchAll(ctx, r, q, allocsOf(c, found.ID))
	if err != nil {
		return err
	}
	st := jobStatus{JobView: job, Allocations: allocs}
	if job.Blocked != nil && !o.short {
		st.Explanation, err = fetch(r, q, func(q api.QueryOptions) (*state.Explanation, api.QueryMeta, error) {
			return c.ExplainJob(ctx, found.ID, q)
		})
		if err != nil {
			return err
		}
	}
	if st.Children, err = r.runs(ctx, c, q, job); err != nil {
		return err
	}
	if !job.Stop && !job.StartsRuns() {
		if err := st.readOutcome(ctx, r, c, q, o.short); err != nil {
			return err
		}
	}
	return s.printNamed(r.app.out, st, st.ID, func(w io.Writer) error {
		if err := st.write(w, r.app, o); err != nil || o.short {
			return err
		}
		if st.StartsRuns() {
			return st.writeRuns(w, o.all)
		}
		return st.writeAllocs(w, o)
	})
}

func (st jobStatus) stackFacts() []string {
	if st.Stack == "" {
		return nil
	}
	return []string{"Stack", st.Stack}
}

func (st jobStatus) write(w io.Writer, a *app, o jobStatusOptions) error {
	if err := facts(w, append([]string{
		"ID", st.ID, "Name", st.Name, "Namespace", st.Namespace, "Submit Date", when(st.SubmitTime),
		"Type", st.Type, "Priority", strconv.Itoa(st.Priority), "Node Pool", st.NodePool,
		"Status", jobStatusWords(st.Status, st.Stop, queued(st.JobSummary)),
		"Version", strconv.FormatUint(st.Version, 10),
		"Modify Index", strconv.FormatUint(st.JobModifyIndex, 10),
	}, slices.Concat(st.outcomeFacts(), progressFacts(st.JobSummary), st.stackFacts(), st.scheduleFacts(),
		submitterFacts(st.Job))...)...); err != nil {
		return err
	}
	if o.short || st.StartsRuns() {
		return nil
	}
	fmt.Fprintln(w, "\nSummary")
	var rows [][]string
	for _, name := range sortedKeys(st.JobSummary.Summary) {
		g := st.JobSummary.Summary[name]
		row := []string{name}
		for _, n := range []int{g.Queued, g.Starting, g.Running, g.Failed, g.Complete, g.Lost, g.Unknown, g.Wanted} {
			row = append(row, strconv.Itoa(n))
		}
		rows = append(rows, row)
	}
	if err := table(w, "Task Group|Queued|Starting|Running|Failed|Complete|Lost|Unknown|Wanted", rows); err != nil {
		return err
	}
	if b := st.Blocked; b != nil {
		fmt.Fprintf(w, "\nNot placed since %s: %s\n", when(b.Since), b.Reason)
		if st.Explanation != nil {
			for _, g := range st.Explanation.Groups {
				for _, what := range g.Waits {
					fmt.Fprintf(w, "  group %q %s\n", g.TaskGroup, what)
				}
				writePreempted(w, g)
				writeSuggestions(w, g.Suggestions[:min(len(g.Suggestions), maxSuggested)])
			}
		}
		fmt.Fprintf(w, "  See: drover job why %s\n", st.ID)
	}
	if st.Stop {
		return nil
	}
	st.writeProblems(w)
	return st.writeDeployment(w, a)
}

func (st jobStatus) writeAllocs(w io.Writer, o jobStatusOptions) error {
	allocs, left := st.Allocations, 0
	if !o.all {
		allocs, left = current(allocs)
	}
	if len(allocs) == 0 {
		_, err := fmt.Fprintln(w, "\nNo allocations.")
		return err
	}
	fmt.Fprintln(w, "\nAllocations")
	if err := allocTable(w, allocs, o.verbose, false); err != nil {
		return err
	}
	if left > 0 {
		_, err := fmt.Fprintf(w, "%s not shown, see --all-allocs\n", plural(left, "replaced allocation"))
		return err
	}
	return nil
}

// failedNow are the failed allocations without a replacement.
func failedNow(job *state.Job, allocs []api.AllocListItem) []api.AllocListItem {
	var out []api.AllocListItem
	for _, s := range slotsOf(allocs) {
		x := s.best
		g := job.Group(x.TaskGroup)
		wanted := g != nil && (x.Index < g.Count || state.OnEveryNode(job.Type))
		if wanted && x.ClientStatus == state.ClientFailed {
			out = append(out, x)
		}
	}
	sort.Slice(out, func(i, j int) bool { return out[i].CreateIndex > out[j].CreateIndex })
	return out
}

// maxReasons bounds the reasons for failures that are listed.
const maxReasons = 10

// writeFailed lists why allocations failed, each reason once, and the last output of the newest.
func writeFailed(w io.Writer, failed []api.AllocListItem, last *lastCrash) {
	if len(failed) == 0 {
		return
	}
	fmt.Fprintln(w, "\nFailed")
	alike := map[string][]string{}
	for _, x := range failed {
		alike[x.ClientDescription] = append(alike[x.ClientDescription], x.Name)
	}
	shown := 0
	for _, x := range failed {
		names := alike[x.ClientDescription]
		if len(names) == 0 { // said before
			continue
		}
		shown++
		if shown > maxReasons {
			fmt.Fprintf(w, "  and others for %s\n", plural(len(alike), "other reason"))
			break
		}
		delete(alike, x.ClientDescription)
		fmt.Fprintf(w, "  %s (%s) on %s: %s\n",
			x.Name, shortID(x.ID, false), x.NodeName, orElse(x.ClientDescription, "no reason reported"))
		if others := names[1:]; len(others) > 0 {
			fmt.Fprintf(w, "    and so did %s\n", someNames(others))
		}
	}
	last.write(w)
	id := shortID(failed[0].ID, false)
	fmt.Fprintf(w, "  See: drover alloc status %s\n  Logs: drover alloc logs --stderr %s\n", id, id)
}

// someNames lists names, a few of many.
func someNames(names []string) string {
	const most = 10
	if len(names) <= most+1 {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d others", strings.Join(names[:most], ", "), len(names)-most)
}

// current leaves out ended allocations that were replaced, and counts them.
func current(allocs []api.AllocListItem) (out []api.AllocListItem, left int) {
	last := map[string]uint64{}
	for _, x := range allocs {
		last[x.Name] = max(last[x.Name], x.CreateIndex)
	}
	for _, x := range allocs {
		if !ended(x) || x.CreateIndex == last[x.Name] {
			out = append(out, x)
		} else {
			left++
		}
	}
	return out, left
}

func ended(x api.AllocListItem) bool {
	return x.ClientStatus == state.ClientComplete || x.ClientStatus == state.ClientFailed ||
		x.ClientStatus == state.ClientLost
}

func sortedKeys[V any](m map[string]V) []string {
	var keys []string
	for k := range m {
		keys = append(keys, k)
	}
	sort.Strings(keys)
	return keys
}
