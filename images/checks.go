package images

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/state"
)

const (
	// announceInterval is the least time between two notifications.
	announceInterval = 24 * time.Hour
	// maxErrorBytes limits a stored error, whose text may come from a registry.
	maxErrorBytes = 400
	// maxRefusals limits the entries of state.ImageCheck.Refusals.
	maxRefusals = 20
)

// CheckResult is the outcome of checking the tag of a Use. Either Newest or Error is set.
type CheckResult struct {
	Use
	Newest, Error string
	CutOff        bool // the check ran out of time, which need not be a fault of this registry
	SameBuild     bool // Newest has the same images as Digest for the cluster's architectures
}

// RecordChecks returns the rows that change with the results of a check at a cluster time. The results must cover all
// followed uses of their tags in their namespaces.
func RecordChecks(snap *state.Snapshot, results []CheckResult, now int64) (rows []state.ImageCheck) {
	byTag := map[string][]CheckResult{}
	for _, r := range results {
		key := r.Job.Namespace + " " + r.Name
		byTag[key] = append(byTag[key], r)
	}

	for _, key := range slices.Sorted(maps.Keys(byTag)) {
		if slices.ContainsFunc(byTag[key], func(r CheckResult) bool { return r.CutOff }) {
			continue
		}

		namespace, tag, _ := strings.Cut(key, " ")
		old := cmp.Or(snap.ImageCheck(namespace, tag), &state.ImageCheck{Namespace: namespace, Tag: tag})
		if row := withResults(*old, byTag[key], now); !reflect.DeepEqual(&row, old) {
			rows = append(rows, row)
		}
	}
	return rows
}

func withResults(row state.ImageCheck, results []CheckResult, now int64) state.ImageCheck {
	// Tasks may have different credentials, of which one is enough.
	i := slices.IndexFunc(results, func(r CheckResult) bool { return r.Newest != "" })
	if i < 0 {
		row.Error, row.FailingSince = capped.Text(results[0].Error, maxErrorBytes), cmp.Or(row.FailingSince, now)
		return row
	}

	refusals := row.Refusals
	if newest := results[i].Newest; newest != row.Digest {
		row.Digest, row.Since, refusals = newest, now, nil
	}

	row.Error, row.FailingSince = "", 0
	row.Older, row.Refusals = nil, nil
	for _, r := range results {
		if r.Digest == row.Digest || r.SameBuild {
			continue
		}
		row.Older = append(row.Older, r.Digest)
		if refusal := refusals[r.Job.ID]; refusal != "" {
			row = withRefusal(row, r.Job.ID, refusal)
		}
	}
	slices.Sort(row.Older)
	row.Older = slices.Compact(row.Older)
	return row
}

// RefuseUpdate returns the rows that change because the cluster has refused to update a job to newer images.
func RefuseUpdate(snap *state.Snapshot, newer []state.NewerImage, refusal error) (rows []state.ImageCheck) {
	for _, n := range newer {
		old := CheckOf(snap, n)
		if old == nil || old.Digest != n.Newest {
			continue
		}
		row := withRefusal(*old, n.JobID, capped.Text(refusal.Error(), maxErrorBytes))
		if !maps.Equal(row.Refusals, old.Refusals) {
			rows = append(rows, row)
		}
	}
	return rows
}

func withRefusal(row state.ImageCheck, job, refusal string) state.ImageCheck {
	if row.Refusals[job] != "" || len(row.Refusals) < maxRefusals {
		refusals := map[string]string{}
		maps.Copy(refusals, row.Refusals)
		refusals[job] = refusal
		row.Refusals = refusals
	}
	return row
}

// UnusedChecks returns the rows of a namespace whose tags are not among uses. The rows of the last notification remain
// until the next one is allowed, because they hold its time.
func UnusedChecks(snap *state.Snapshot, namespace string, uses []Use, now int64) (rows []state.ImageCheck) {
	used := map[string]bool{}
	for _, u := range uses {
		used[u.Name] = true
	}

	for row := range snap.ImageChecks() {
		if row.Namespace == namespace && !used[row.Tag] && mayAnnounce(snap, row.Announced, now) {
			rows = append(rows, *row)
		}
	}
	return rows
}

// LastAnnounced returns the cluster time of the last notification, or 0.
func LastAnnounced(snap *state.Snapshot) (at int64) {
	for row := range snap.ImageChecks() {
		at = max(at, row.Announced)
	}
	return at
}

func mayAnnounce(snap *state.Snapshot, last, now int64) bool {
	return last == 0 || time.Duration(snap.Date(now)-snap.Date(last)).Abs() >= announceInterval
}

// Announce returns the rows of the next notification with its time, or nil if none is due.
func Announce(snap *state.Snapshot, now int64) (rows []state.ImageCheck) {
	if !mayAnnounce(snap, LastAnnounced(snap), now) {
		return nil
	}

	pending := map[*state.ImageCheck]bool{}
	for row := range snap.ImageChecks() {
		if len(row.Older) > 0 && row.Since > row.Announced {
			pending[row] = true
		}
	}
	if len(pending) == 0 {
		return nil
	}

	for j := range snap.Jobs() {
		for _, n := range Newer(snap, j) {
			if row := CheckOf(snap, n); pending[row] {
				delete(pending, row)
				rows = append(rows, *row)
				rows[len(rows)-1].Announced = now
			}
		}
	}
	return rows
}

// AffectedJobs returns the jobs for which a command changes the result of Newer.
func AffectedJobs(snap *state.Snapshot, cmd state.RecordImageChecks) (jobs []state.JobKey) {
	next, _ := snap.With(snap.Index()+1, snap.LeadTerm(), cmd) // proposing it reports the error

	seen := map[string]bool{}
	for _, row := range slices.Concat(cmd.Put, cmd.Delete) {
		if seen[row.Namespace] {
			continue
		}
		seen[row.Namespace] = true

		for j := range snap.JobsByPrefix(row.Namespace, "") {
			if !slices.Equal(Newer(snap, j), Newer(next, j)) {
				jobs = append(jobs, state.JobKey{Namespace: j.Namespace, ID: j.ID})
			}
		}
	}
	return jobs
}
