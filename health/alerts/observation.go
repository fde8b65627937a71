package alerts

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// eventWindow is how long after an event a leader still announces it.
const eventWindow = time.Hour

// Limits on the text of an alert.
const (
	maxSummaryBytes     = 300
	maxDescriptionBytes = 1500
	maxSuggestionBytes  = 600
	maxSuggestions      = 3
	maxConsequences     = 12
)

// observation is what one server sees at one time.
type observation struct {
	now     time.Time
	mayFire bool
	cluster string // display name

	candidates []*state.Alert  // causes and events, one for each key
	present    map[string]bool // all keys; false for one that only consequences have
	incomplete bool            // there are problems that it does not know
}

// addProblems adds a candidate for each cause in an overview, with its consequences.
func (o *observation) addProblems(overview *state.Overview) {
	problems := slices.Concat(overview.Problems, overview.Omitted)
	o.incomplete = overview.More > len(overview.Omitted)
	o.present = map[string]bool{}

	byKey, byID := map[string]*state.Alert{}, map[string]*state.Alert{}
	for _, p := range problems {
		// A message about failing deliveries would arrive only once it is no longer true.
		if p.Cause != "" || p.Condition == state.ConditionAlertsFailing {
			continue
		}
		key := problemKey(&p)
		if byKey[key] == nil {
			byKey[key] = o.add(key, &p)
		}
		byID[p.ID] = byKey[key]
	}

	for _, p := range problems {
		if p.Cause == "" {
			continue
		}
		key := problemKey(&p)
		o.present[key] = byKey[key] != nil

		switch a := byID[p.Cause]; {
		case a == nil:
		case len(a.Consequences) == maxConsequences:
			a.MoreConsequences++
		default:
			a.Consequences = append(a.Consequences,
				state.AlertConsequence{Namespace: p.Subject.Namespace, Summary: summary(&p)})
		}
	}
}

func (o *observation) add(key string, p *state.Problem) *state.Alert {
	a := &state.Alert{
		Key: key, Name: condition.AlertName(p), Cluster: o.cluster, Subject: p.Subject, StartsAt: p.Since,
		Summary: summary(p), Description: truncate(p.Why, maxDescriptionBytes),
	}
	for _, s := range p.Suggestions {
		if len(a.Suggestions) < maxSuggestions && len(s.Text)+len(s.Command) <= maxSuggestionBytes {
			a.Suggestions = append(a.Suggestions, s)
		}
	}

	o.candidates = append(o.candidates, a)
	o.present[key] = true
	return a
}

// addEvents adds a candidate for each recent event that the state records. date is the wall-clock time.
func (o *observation) addEvents(snap *state.Snapshot, date int64) {
	recent := func(at int64) bool { return time.Duration(date-at).Abs() < eventWindow }
	add := func(p *state.Problem) { o.add(fmt.Sprintf("%s/%d", problemKey(p), p.Since), p).Event = true }

	for v := range snap.Volumes() {
		if v.Pool == nil {
			continue
		}
		if f := v.Pool.LastFailover; f != nil && !f.Resumed && recent(f.Time) {
			add(failoverEvent(snap, v))
		}
	}

	if at := images.LastAnnounced(snap); at != 0 && recent(snap.Date(at)) {
		if p := newerImagesEvent(snap, at); p != nil {
			add(p)
		}
	}

	for j := range snap.Jobs() {
		if j.Version == 0 || !recent(snap.Date(j.SubmitTime)) {
			continue
		}
		for _, version := range snap.JobVersions(j.Namespace, j.ID) {
			restoring := version.Version == j.Version && snap.RestoreHolding(j) != nil // its reason is incomplete
			if version.AutoReverted() && recent(snap.Date(version.SubmitTime)) && !restoring {
				add(rollbackEvent(snap, version))
			}
		}
	}
}

func failoverEvent(snap *state.Snapshot, v *state.Volume) *state.Problem {
	nodeName := func(id string) string {
		if n := snap.Node(id); n != nil {
			return n.Name
		}
		return id
	}

	f := v.Pool.LastFailover
	lost := "the writes since the replica's last transfer, whose time is unknown"
	if loss, known := f.Loss(); known {
		lost = fmt.Sprintf("the writes after %s UTC (at most %s)", time.Unix(0, f.LostFrom).UTC().Format(time.DateTime),
			(loss + time.Second - 1).Truncate(time.Second))
	}

	return &state.Problem{
		Kind: "failover", Since: f.Time, What: "volume may have lost writes in a failover",
		Subject: state.Subject{Type: "volume", ID: v.Name, Name: v.Name, Namespace: v.Namespace},
		Why: fmt.Sprintf("It failed over from node %s to node %s, and lost %s.",
			nodeName(f.From), nodeName(f.To), lost),
		Suggestions: []state.Suggested{
			{Text: "View the volume", Command: wording.Command("volume status", v.Namespace, v.Name)},
		},
	}
}

func rollbackEvent(snap *state.Snapshot, j *state.Job) *state.Problem {
	why := "The deployment of " + j.Reason + "."
	if failed := snap.JobVersion(j.Namespace, j.ID, j.Version-1); failed != nil && failed.Rollout != nil {
		why += " Reason: " + strings.TrimSuffix(failed.Rollout.Description, ".") + "."
	}

	what := "job was rolled back automatically"
	if j.Rollout != nil && j.Rollout.Unrestored {
		what = "job could not be rolled back"
		why += " The restored version does not run, because " + j.Rollout.Description + "."
	}

	return &state.Problem{
		Kind: "rollback", Since: snap.Date(j.SubmitTime), What: what, Why: why,
		Subject: state.Subject{Type: "job", ID: j.ID, Name: j.ID, Namespace: j.Namespace},
		Suggestions: []state.Suggested{
			{Text: "Compare the versions", Command: wording.Command("job history --diff", j.Namespace, j.ID)},
		},
	}
}

// newerImagesEvent lists the moved tags that were announced at a cluster time. It returns nil if no job has one.
func newerImagesEvent(snap *state.Snapshot, at int64) *state.Problem {
	var found []string
	for j := range snap.Jobs() {
		for _, n := range images.Newer(snap, j) {
			if images.CheckOf(snap, n).Announced == at {
				found = append(found, fmt.Sprintf("%s in job %s/%s", n.Image, n.Namespace, n.JobID))
			}
		}
	}
	if len(found) == 0 {
		return nil
	}

	return &state.Problem{
		Kind: "newer-images", Since: snap.Date(at), Subject: state.Subject{Type: "cluster", Name: "Cluster"},
		What: "newer images are available", Why: "These tags have moved: " + strings.Join(found, ", ") + ".",
		Suggestions: []state.Suggested{{Text: "List them", Command: wording.Command("image outdated", "*")}},
	}
}

func summary(p *state.Problem) string { return truncate(p.Subject.Name+": "+p.What, maxSummaryBytes) }

// truncate shortens text to at most limit bytes.
func truncate(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit-len("…")], "") + "…"
}

// problemKey returns a key that is stable for the lifetime of a problem.
func problemKey(p *state.Problem) string {
	s := &p.Subject
	name := condition.AlertName(p)
	return strings.Join([]string{name, s.Type, s.Namespace, cmp.Or(stableID(s), stableName(p.Kind, s))}, "/")
}

// runSuffix matches what the ID of a run adds to that of its job.
var runSuffix = regexp.MustCompile(`/(periodic|dispatch)-.*`)

// stableID returns the same ID for all runs of a job. Otherwise each failure would resolve the alert of the previous
// one, and frequent failures would never last long enough to fire.
func stableID(s *state.Subject) string {
	if s.Type != "job" {
		return s.ID
	}
	return runSuffix.ReplaceAllString(s.ID, "/runs")
}

// stableName returns the name of a problem's subject in alert keys and labels. Receivers use those to match a resolved
// alert to one that an older server fired, so the names of cluster-wide subjects must not change.
func stableName(kind string, s *state.Subject) string {
	if s.Type == "cluster" {
		switch kind {
		case state.ProblemNoLeader:
			return "The servers"
		case state.ProblemHeld:
			return "Much of the cluster"
		case state.ProblemEncryption, state.ProblemMTU:
			return "The pod network"
		}
	}
	return s.Name
}
