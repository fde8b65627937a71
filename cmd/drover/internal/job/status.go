package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

func newJobStatus(a *cli.App) *cobra.Command {
	var s cli.Output
	var o StatusOptions
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:   "status [job]",
		Short: "List jobs, or show the status of a job",
		Long: `The list shows the newest runs of a periodic or parameterized job indented below
it, active runs first. With -o, --json, --template, --filter or --sort, every
run is listed like any other job.`,
		Example: `  drover job status
  drover job status hello
  drover job status -t '{{range .}}{{.ID}} {{end}}'
  drover job status -w hello`,
		SuggestFor: []string{"list", "ls", "ps", "get", "describe", "inspect", "allocs"},
		Args:       cli.RangeArgs(0, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if len(args) == 0 {
				return List(ctx, r, c, s)
			}
			return ShowStatus(ctx, r, c, args[0], s, o)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	r.AddFilterFlags(cmd)
	cmd.Flags().BoolVarP(&o.verbose, "verbose", "v", false, "show full IDs")
	cmd.Flags().BoolVar(&o.all, "all-allocs", false, "include replaced allocations")
	cmd.Flags().BoolVar(&o.short, "short", false, "omit the allocations")
	cli.AddIgnoredFlags(cmd.Flags(), "evals", "ui")
	return cmd
}

// StatusOptions selects how much detail ShowStatus prints.
type StatusOptions struct{ verbose, all, short bool }

// maxSuggested limits the number of suggestions that `job status` prints per group. `job why` prints all of them.
const maxSuggested = 3

// jobStatus holds the data that `job status` prints for one job.
type jobStatus struct {
	*api.JobView
	Allocations []api.AllocListItem
	Explanation *state.Explanation `json:",omitempty"` // set if allocations cannot be placed
	LastCrash   *alloc.Crash       `json:",omitempty"` // set if failed allocations have no replacement yet
	Children    []api.JobListItem  `json:",omitempty"` // runs of a periodic or parameterized job

	Deployment  *api.DeploymentView `json:",omitempty"` // deployment of the current version
	LastFailure *alloc.Failure      `json:",omitempty"` // latest failure of a task that was restarted or replaced
	ScaleStatus *api.JobScaleStatus `json:",omitempty"` // set if a group has a scaling block
	URLs        []string            `json:",omitempty"`
	Regions     []copyStatus        `json:",omitempty"` // set for a copy of a multiregion job
	Health      api.JobProblems     `json:",omitzero"`
}

// ShowStatus prints the status of the job that matches prefix.
func ShowStatus(ctx context.Context, r *cli.Query, c *api.Client, prefix string, s cli.Output, o StatusOptions) error {
	found, err := cli.Find(ctx, r, api.QueryOptions{}, prefix, c.FindJob)
	if err != nil {
		return err
	}
	q := api.QueryOptions{Namespace: found.Namespace}
	job, err := cli.FetchOne(ctx, r, q, found.ID, c.Job)
	if err != nil {
		return err
	}
	allocs, err := cli.FetchAll(ctx, r, q, cli.JobAllocs(c, found.ID))
	if err != nil {
		return err
	}
	st := jobStatus{JobView: job, Allocations: allocs}
	if (job.Blocked != nil || mayHoldAllocs(job, allocs)) && !o.short {
		st.Explanation, err = cli.FetchOne(ctx, r, q, found.ID, c.ExplainJob)
		if err != nil {
			return err
		}
	}
	if hasScaleStatus(job.Job) {
		st.ScaleStatus, err = cli.FetchOne(ctx, r, q, found.ID, c.JobScaleStatus)
		if err != nil {
			return err
		}
	}
	if st.Children, err = listRuns(ctx, r, c, q, job); err != nil {
		return err
	}
	if !job.Stop && !job.StartsRuns() {
		if err := st.readOutcome(ctx, r, c, q, o.short); err != nil {
			return err
		}
	}
	st.Health = ReadProblems(ctx, r, c, job.Namespace, job.ID)
	st.URLs = jobURLs(ctx, r, c, job.Job, allocs)
	st.readRegions(ctx, r.App, o)
	return s.PrintNamed(r.App.Out, st, st.ID, func(w io.Writer) error {
		if err := st.write(w, r.App, o); err != nil || o.short {
			return err
		}
		if err := errors.Join(writeCopies(w, st.Regions), writeActions(w, st.Job)); err != nil {
			return err
		}
		if st.StartsRuns() {
			return st.writeRuns(w, o.all)
		}
		return st.writeAllocs(w, o)
	})
}

func (st *jobStatus) readRegions(ctx context.Context, a *cli.App, o StatusOptions) {
	if !o.short {
		st.Regions = readCopies(ctx, a, st.Job)
	}
}

func (st jobStatus) stackFields() []string {
	if st.Stack == "" {
		return nil
	}
	return []string{"Stack", st.Stack}
}

// guaranteeFields names the job's singleton and ordered groups.
func (st jobStatus) guaranteeFields() (fields []string) {
	var singletons, ordered []string
	for _, g := range st.TaskGroups {
		if g.Singleton {
			singletons = append(singletons, g.Name)
		}
		if g.Ordered {
			ordered = append(ordered, g.Name)
		}
	}
	if len(singletons) > 0 {
		fields = append(fields, "Singleton Groups", strings.Join(singletons, ", "))
	}
	if len(ordered) > 0 {
		fields = append(fields, "Ordered Groups", strings.Join(ordered, ", "))
	}
	return fields
}

// mayHoldAllocs reports whether a singleton or ordered group lacks allocations, which may be waiting for others.
func mayHoldAllocs(job *api.JobView, allocs []api.AllocListItem) bool {
	placed := map[string]int{}
	for _, x := range allocs {
		if isActive(x) && x.DesiredStatus == state.DesiredRun {
			placed[x.TaskGroup]++
		}
	}
	return !job.Stop && slices.ContainsFunc(job.TaskGroups, func(g state.TaskGroup) bool {
		return (g.Singleton || g.Ordered) && placed[g.Name] < g.Count
	})
}

// writeHolds prints what the allocations of a job that is not blocked are waiting for.
func (st jobStatus) writeHolds(w io.Writer) {
	if st.Blocked != nil || st.Explanation == nil {
		return
	}
	for _, g := range st.Explanation.Groups {
		for _, reason := range g.Waits {
			fmt.Fprintf(w, "\nGroup %q %s\n", g.TaskGroup, reason)
		}
	}
}

// runNoteFields shows the reason of a run, such as why it lacks the newest build.
func runNoteFields(j *state.Job) []string {
	if j.ParentID == "" || j.OneOff != nil || j.Reason == "" {
		return nil
	}
	return []string{"Note", cli.OneLine(j.Reason)}
}

func (st jobStatus) write(w io.Writer, a *cli.App, o StatusOptions) error {
	if err := cli.WriteKeyValues(w, append([]string{
		"ID", st.ID, "Name", st.Name, "Namespace", st.Namespace, "Submit Date", cli.Time(st.SubmitTime),
		"Type", st.Type, "Priority", strconv.Itoa(st.Priority), "Node Pool", st.NodePool,
		"Status", formatJobStatus(withSleep(st.Status, st.JobSummary), st.Stop, queuedCount(st.JobSummary)),
		"Condition", formatCondition(st.JobSummary),
		"Version", strconv.FormatUint(st.Version, 10),
		"Modify Index", strconv.FormatUint(st.JobModifyIndex, 10),
	}, slices.Concat(st.outcomeFields(), progressFields(st.JobSummary), st.stackFields(), st.scheduleFields(),
		st.guaranteeFields(), st.urlFields(), runNoteFields(st.Job),
		submitterFields(st.Job))...)...); err != nil {
		return err
	}
	if !o.short {
		WriteJobProblems(w, st.Namespace, st.Health)
		writeNewerImages(w, st.NewerImages)
	}
	if o.short || st.StartsRuns() {
		return nil
	}
	fmt.Fprintln(w, "\nSummary")
	var rows [][]string
	for _, name := range cli.SortedKeys(st.JobSummary.Summary) {
		g := st.JobSummary.Summary[name]
		row := []string{name}
		for _, n := range []int{g.Queued, g.Starting, g.Running, g.Failed, g.Complete, g.Lost, g.Unknown, g.Wanted} {
			row = append(row, strconv.Itoa(n))
		}
		rows = append(rows, row)
	}
	if err := cli.WriteTable(w, "Task Group|Queued|Starting|Running|Failed|Complete|Lost|Unknown|Wanted",
		rows); err != nil {
		return err
	}
	if b := st.Blocked; b != nil {
		fmt.Fprintf(w, "\nNot placed since %s: %s\n", cli.Time(b.Since), b.Reason)
		if st.Explanation != nil {
			for _, g := range st.Explanation.Groups {
				for _, reason := range g.Waits {
					fmt.Fprintf(w, "  group %q %s\n", g.TaskGroup, reason)
				}
				alloc.WritePreempted(w, g)
				alloc.WriteSuggestions(w, g.Suggestions[:min(len(g.Suggestions), maxSuggested)])
			}
		}
		fmt.Fprintf(w, "  See: %s\n", wording.Command("job why", st.Namespace, st.ID))
	}
	if st.Stop {
		return nil
	}
	st.writeHolds(w)
	st.writeUnexplained(w)
	writeTaskWarnings(w, st.Allocations)
	if err := st.writeScaling(w); err != nil {
		return err
	}
	return st.writeDeployment(w, a)
}

// writeActions lists the job's actions, if it has any. It omits their arguments, which are often whole scripts.
func writeActions(w io.Writer, job *state.Job) error {
	var rows [][]string
	for _, a := range alloc.Actions(job) {
		rows = append(rows, []string{a.Name, a.Group, a.Task, a.Command[0]})
	}
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(w, "\nActions")
	return cli.WriteTable(w, "Action Name|Task Group|Task|Command", rows)
}

func (st jobStatus) writeAllocs(w io.Writer, o StatusOptions) error {
	allocs, omitted := st.Allocations, 0
	if !o.all {
		allocs, omitted = withoutReplaced(allocs)
	}
	if len(allocs) == 0 {
		_, err := fmt.Fprintln(w, "\nNo allocations.")
		return err
	}
	fmt.Fprintln(w, "\nAllocations")
	if err := alloc.WriteTable(w, allocs, o.verbose, false); err != nil {
		return err
	}
	if omitted > 0 {
		_, err := fmt.Fprintf(w, "%s not shown; use --all-allocs to list all\n",
			cli.Plural(omitted, "replaced allocation"))
		return err
	}
	return nil
}

// unreplacedFailures returns the failed allocations that have no replacement, newest first.
func unreplacedFailures(job *state.Job, allocs []api.AllocListItem) []api.AllocListItem {
	var out []api.AllocListItem
	for _, s := range slotsOf(allocs) {
		x := s.alloc
		g := job.Group(x.TaskGroup)
		wanted := g != nil && (x.Index < job.CountInForce(g) || state.OnEveryNode(job.Type))
		if wanted && x.ClientStatus == state.ClientFailed {
			out = append(out, x)
		}
	}
	sort.Slice(out, func(i, j int) bool { return out[i].CreateIndex > out[j].CreateIndex })
	return out
}

// writeFailed prints why allocations failed, grouped by reason, and the last output of the newest one.
func writeFailed(w io.Writer, failed []api.AllocListItem, last *alloc.Crash) {
	if len(failed) == 0 {
		return
	}
	fmt.Fprintln(w, "\nFailed")
	byReason := map[string][]string{}
	for _, x := range failed {
		byReason[x.ClientDescription] = append(byReason[x.ClientDescription], x.Name)
	}
	shown := 0
	for _, x := range failed {
		names := byReason[x.ClientDescription]
		if len(names) == 0 { // this reason was already printed
			continue
		}
		shown++
		if shown > alloc.MaxReasons {
			fmt.Fprintf(w, "  and more allocations that failed for %s\n", cli.Plural(len(byReason),
				"other reason"))
			break
		}
		delete(byReason, x.ClientDescription)
		reason := cmp.Or(alloc.SimplifyCheckNames(x.ClientDescription), "no reason reported")
		fmt.Fprintf(w, "  %s (%s) on %s: %s\n", x.Name, cli.ShortID(x.ID, false), x.NodeName, reason)
		if others := names[1:]; len(others) > 0 {
			fmt.Fprintf(w, "    same failure: %s\n", cli.JoinNames(others))
		}
	}
	last.Print(w)
	id := cli.ShortID(failed[0].ID, false)
	fmt.Fprintf(w, "  See: %s\n  Logs: %s\n", wording.Command("alloc status", failed[0].Namespace, id),
		wording.Command("alloc logs --stderr", failed[0].Namespace, id))
}

// withoutReplaced returns allocs without the terminal allocations that were replaced, and the number omitted.
func withoutReplaced(allocs []api.AllocListItem) (out []api.AllocListItem, omitted int) {
	last := map[string]uint64{}
	for _, x := range allocs {
		last[x.Name] = max(last[x.Name], x.CreateIndex)
	}
	for _, x := range allocs {
		if !alloc.IsTerminal(x) || x.CreateIndex == last[x.Name] {
			out = append(out, x)
		} else {
			omitted++
		}
	}
	return out, omitted
}

// writeTaskWarnings prints the distinct warnings that nodes have reported for the allocations that should run.
func writeTaskWarnings(w io.Writer, allocs []api.AllocListItem) {
	lines := map[string]bool{}
	for _, x := range allocs {
		for name, task := range x.TaskStates {
			for _, e := range task.Events {
				if e.Type == state.TaskEventWarning && shouldRun(x) {
					lines[fmt.Sprintf("group %q, task %q: %s", x.TaskGroup, name, e.Message)] = true
				}
			}
		}
	}

	for _, line := range cli.SortedKeys(lines) {
		fmt.Fprintf(w, "\nWarning: %s\n", line)
	}
}
