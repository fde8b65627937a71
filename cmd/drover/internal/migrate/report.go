package migrate

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// Values of object.Kind.
const (
	kindNamespace = "namespace"
	kindNodePool  = "node pool"
	kindPolicy    = "policy"
	kindRole      = "role"
	kindVariable  = "variable"
	kindJob       = "job"
)

// Values of object.Result.
const (
	resultImport    = "import" // without --apply
	resultUpdate    = "update" // without --apply
	resultImported  = "imported"
	resultUpdated   = "updated"
	resultUnchanged = "unchanged" // both clusters have the same
	resultKept      = "kept"      // Drover's differs and stays
	resultConflict  = "conflict"  // like resultKept, but Nomad's is newer
	resultSkipped   = "skipped"   // there is nothing to import
	resultFailed    = "failed"
	resultPending   = "pending" // the run ended before it
)

// report is the result of a migration, and the output of --json. It never contains the items of a variable.
type report struct {
	Source, Destination string
	Applied             bool
	Complete            bool // everything was read, and no object failed or is in conflict
	Objects             []*object
	Needs               []state.Prerequisite // what Drover lacks for the jobs to run
	Unread              []string             // what could not be listed in Nomad
	NotImported         []leftBehind
}

// object is the report's entry for one object of Nomad.
type object struct {
	Kind      string
	Namespace string `json:",omitempty"`
	Name      string
	Result    string
	Reason    string   `json:",omitempty"` // why it is not written
	Notes     []string `json:",omitempty"` // how it differs in Drover

	// For jobs.
	Type         string         `json:",omitempty"`
	NomadStatus  string         `json:",omitempty"`
	NomadVersion *uint64        `json:",omitempty"` // the version that is imported
	Counts       map[string]int `json:",omitempty"` // by group
	HasSource    bool           `json:",omitempty"` // its job file is imported with it
	Started      bool           `json:",omitempty"` // in Drover
}

// leftBehind lists objects of a kind that cannot be imported.
type leftBehind struct {
	What   string
	Names  []string
	Advice string
}

func newReport(source, destination string) *report {
	return &report{Source: source, Destination: destination, Objects: []*object{}, Needs: []state.Prerequisite{},
		Unread: []string{}, NotImported: []leftBehind{}}
}

func (o *object) String() string {
	if o.Namespace == "" || o.Namespace == api.DefaultNamespace {
		return o.Kind + " " + o.Name
	}
	return fmt.Sprintf("%s %s in namespace %s", o.Kind, o.Name, o.Namespace)
}

func (o *object) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(o.Notes, text) {
		o.Notes = append(o.Notes, text)
	}
}

// qualified returns the ID of a job, with its namespace unless that is the default.
func qualified(namespace, id string) string {
	return strings.TrimPrefix(namespace+"/"+id, api.DefaultNamespace+"/")
}

// count returns the number of objects that have one of the results.
func (r *report) count(results ...string) (n int) {
	for _, o := range r.Objects {
		if slices.Contains(results, o.Result) {
			n++
		}
	}
	return n
}

func (r *report) write(w io.Writer) error {
	fmt.Fprintf(w, "From Nomad at %s to Drover at %s\n", r.Source, r.Destination)
	if err := r.writeTables(w); err != nil {
		return err
	}
	var needs, left []string
	for _, p := range r.Needs {
		var jobs []string
		for _, j := range p.Jobs {
			jobs = append(jobs, qualified(j.Namespace, j.ID))
		}
		needs = append(needs, strings.TrimSpace(strings.Join(jobs, ", ")+": "+p.Summary+"\n"+p.Config+p.Command))
	}
	for _, l := range r.NotImported {
		left = append(left, fmt.Sprintf("%s: %s. %s", l.What, strings.Join(l.Names, ", "), l.Advice))
	}
	writeSection(w, "Differences in Drover", r.notes())
	writeSection(w, "What the jobs still need", needs)
	writeSection(w, "Never imported", append(left, "Consul's keys, Vault's secrets and the data in volumes."))
	writeSection(w, "Left as they are", r.reasons(resultKept, resultSkipped))
	writeSection(w, "Cannot be imported", r.reasons(resultFailed, resultConflict))
	writeSection(w, "Could not be read from Nomad", r.Unread)
	_, err := fmt.Fprintf(w, "\n%s\n", strings.Join(r.summary(), "\n"))
	return err
}

func (r *report) writeTables(w io.Writer) error {
	var others, jobs [][]string
	for _, o := range r.Objects {
		if o.Kind != kindJob {
			others = append(others, []string{o.Kind, cli.OrDash(o.Namespace), o.Name, o.Result})
			continue
		}
		count, total := "-", 0
		for _, n := range o.Counts {
			total += n
			count = strconv.Itoa(total)
		}
		jobs = append(jobs, []string{o.Name, o.Namespace, o.Type, o.NomadStatus, count, cli.YesNo(o.HasSource),
			o.Result})
	}
	fmt.Fprintln(w)
	if err := cli.WriteTable(w, "Kind|Namespace|Name|Result", others); err != nil || len(jobs) == 0 {
		return err
	}
	fmt.Fprintln(w)
	return cli.WriteTable(w, "Job|Namespace|Type|In Nomad|Count|Job File|Result", jobs)
}

// notes returns each distinct note with the objects that have it.
func (r *report) notes() (lines []string) {
	var order [][2]string
	names := map[[2]string][]string{}
	for _, o := range r.Objects {
		for _, note := range o.Notes {
			key := [2]string{o.Kind, note}
			if names[key] == nil {
				order = append(order, key)
			}
			names[key] = append(names[key], qualified(cmp.Or(o.Namespace, api.DefaultNamespace), o.Name))
		}
	}
	for _, key := range order {
		lines = append(lines, fmt.Sprintf("%s %s: %s", key[0], strings.Join(names[key], ", "), key[1]))
	}
	return lines
}

// reasons explains the objects that have one of the results.
func (r *report) reasons(results ...string) (lines []string) {
	for _, o := range r.Objects {
		if slices.Contains(results, o.Result) {
			lines = append(lines, fmt.Sprintf("%s: %s", o, o.Reason))
		}
	}
	return lines
}

func writeSection(w io.Writer, heading string, entries []string) {
	if len(entries) > 0 {
		fmt.Fprintf(w, "\n%s\n", heading)
	}
	for _, entry := range entries {
		fmt.Fprintf(w, "- %s\n", strings.ReplaceAll(entry, "\n", "\n    "))
	}
}

// summary returns the totals and the next step.
func (r *report) summary() []string {
	var totals []string
	for _, result := range [][2]string{
		{resultImport, "to import"}, {resultUpdate, "to update"}, {resultImported, "imported"},
		{resultUpdated, "updated"}, {resultUnchanged, "unchanged"}, {resultKept, "kept as in Drover"},
		{resultSkipped, "skipped"}, {resultConflict, "in conflict"}, {resultFailed, "failed"},
		{resultPending, "not reached"},
	} {
		if n := r.count(result[0]); n > 0 {
			totals = append(totals, fmt.Sprintf("%d %s", n, result[1]))
		}
	}
	lines := []string{fmt.Sprintf("%s: %s.", cli.Plural(len(r.Objects), "object"), strings.Join(totals, ", "))}
	switch {
	case r.Complete:
	case r.Applied:
		lines = append(lines, "The import is incomplete. Resolve the problems and repeat the command.")
	default:
		lines = append(lines, "The import would be incomplete.")
	}
	waiting := slices.ContainsFunc(r.Objects, func(o *object) bool {
		return o.Kind == kindJob && !o.Started &&
			slices.Contains([]string{resultImported, resultUpdated, resultUnchanged}, o.Result)
	})
	concernsData := func(p state.Prerequisite) bool { return p.Kind == state.PrerequisiteVolume }
	switch {
	case !r.Applied && r.count(resultImport, resultUpdate) > 0:
		lines = append(lines, "Nothing was changed. To import, repeat the command with --apply.")
	case waiting && slices.ContainsFunc(r.Needs, concernsData):
		lines = append(lines, "Imported jobs are stopped. To move one, stop it in Nomad, move its data as described "+
			"above, and run `drover job start JOB`.")
	case waiting:
		lines = append(lines,
			"Imported jobs are stopped. To move one, stop it in Nomad and run `drover job start JOB`.")
	}
	return lines
}
