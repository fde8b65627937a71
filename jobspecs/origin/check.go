package origin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

const (
	maxListed = 10         // problems in a refusal, and warnings for a job
	maxWork   = 20_000_000 // comparisons

	messageCost = 100 // in comparisons
)

// Manifests describes the input of a conversion. It converts to and from api.ManifestSet.
type Manifests struct {
	Objects []state.OriginObject
	Origins map[string]*state.Origin // see Key
	Prune   bool
}

// Apply is a change to check.
type Apply struct {
	Manifests
	Jobs  []*state.Job // see Attach
	Stops []state.JobAt
	Stack string

	Stored   []*state.Job
	Finished func(*state.Job) bool // whether a stored job has run to its end; optional
	History  []state.StackVersion  // of Stack; optional
}

// Result describes an accepted change.
type Result struct {
	Warnings map[*state.Job][]string
	Close    []state.JobKey // see state.OriginCheck
}

// Refusal explains why a change was refused.
type Refusal struct {
	Problems, Remedies []string
	// Cause is Removes if pruning lifts one of the problems. A Refusal of Check otherwise has InputMissing.
	Cause cause.Code
}

// Problem returns the first problems as one sentence.
func (r *Refusal) Problem() string {
	text := strings.Join(r.Problems[:min(len(r.Problems), maxListed)], "; ")
	if len(r.Problems) > maxListed {
		text += "; and more"
	}
	return text
}

// Remedy returns the remedies as sentences, without the last period.
func (r *Refusal) Remedy() string { return strings.Join(r.Remedies, ". ") }

// Attach gives a job its origin, if it comes from the manifests.
func (m *Manifests) Attach(j *state.Job) {
	if record := m.Origins[keyOf(j)]; record != nil {
		j.Origin = record
	}
}

// job is a job with what the checks look up in it.
type job struct {
	*state.Job
	access
	workload   string // its Name
	objects    map[string]state.OriginObject
	references map[string]bool
	idleIn     map[string]bool // the namespaces of its idle policies
	finished   bool

	stored *job // the version that an applied job replaces, if any
}

func newJob(spec *state.Job) *job {
	j := &job{Job: spec, access: accessOf(spec)}
	if j.Origin == nil {
		return j
	}

	j.workload = Name(j.Namespace, j.Origin.Kind, j.ID)
	j.objects, j.references, j.idleIn = map[string]state.OriginObject{}, map[string]bool{}, map[string]bool{}
	for _, o := range j.Origin.Objects {
		j.objects[o.Name] = o
		if isIdle(o) {
			j.idleIn[namespaceOf(o.Name)] = true
		}
	}
	for _, name := range j.Origin.References {
		j.references[name] = true
	}
	return j
}

// String names the job in messages.
func (j *job) String() string {
	if j.Namespace == "default" {
		return fmt.Sprintf("job %q", j.ID)
	}
	return fmt.Sprintf("job %q in namespace %s", j.ID, j.Namespace)
}

// isRecorded reports whether the job's origin accounts for all of its services, routes, ports and policies.
func (j *job) isRecorded() bool { return j.Origin != nil && !j.Origin.Edited }

// previous returns the stored version of an applied job, or nil if there is none or it is stopped.
func (j *job) previous() *job {
	if j.stored == nil || j.stored.Stop {
		return nil
	}
	return j.stored
}

// checker holds the state of one check.
type checker struct {
	Apply
	input       map[string]state.OriginObject
	undescribed bool // see CheckUndescribed

	applied []*job
	others  []*job // the converted jobs that stay as they are
	pruned  []*job // including earlier ones that still run

	result  Result
	refusal Refusal
	work    int
}

func newChecker(a Apply) *checker {
	c := &checker{Apply: a, input: map[string]state.OriginObject{}, result: Result{Warnings: map[*state.Job][]string{}}}
	for _, o := range a.Objects {
		c.input[o.Name] = o
	}

	applied, stops := map[string]*job{}, map[string]bool{}
	for _, spec := range a.Jobs {
		j := newJob(spec)
		applied[keyOf(spec)] = j
		if a.Origins[keyOf(spec)] != nil {
			c.applied = append(c.applied, j)
		}
	}
	for _, s := range a.Stops {
		stops[Key(s.Namespace, s.ID)] = true
	}

	for _, spec := range a.Stored {
		switch key := keyOf(spec); {
		case spec.Purge || spec.ParentID != "":
		case applied[key] != nil:
			applied[key].stored = newJob(spec)
		case !isConverted(spec) || a.Origins[key] != nil: // a dry run omits the jobs that it cannot plan
		case stops[key] || len(spec.ReplacedBy) > 0:
			c.pruned = append(c.pruned, newJob(spec))
		case !spec.Stop:
			other := newJob(spec)
			other.finished = state.RunsToEnd(spec.Type) && a.Finished != nil && a.Finished(spec)
			c.others = append(c.others, other)
		}
	}
	return c
}

// Check compares a change with the stored jobs, and adds to its jobs what they keep of those. The refusal is nil if the
// change can be applied.
func Check(a Apply) (Result, *Refusal) {
	c := newChecker(a)
	for _, j := range c.applied {
		if j.stored != nil {
			c.checkUpdate(j)
		}
	}

	changed := c.changedObjects()
	for _, other := range c.others {
		c.checkStale(other, changed)
		c.warnOfUnknownLabels(other, changed[other.Namespace])
		for _, j := range c.applied {
			c.checkPair(j, other)
		}
	}

	c.checkIdlePolicies()
	c.checkUnknownPolicies()
	c.checkDroppedPolicies()
	c.findClosed()
	c.warnOfPodRules()
	return c.result, c.verdict()
}

// checkUpdate compares an applied job with its stored version.
func (c *checker) checkUpdate(j *job) {
	if j.stored.Origin != nil {
		c.keepRecords(j)
		c.keepAdmissions(j)
	}

	problems := len(c.refusal.Problems)
	if j.stored.Origin != nil && !c.Prune {
		c.checkLostObjects(j)
	}
	if !j.stored.isRecorded() && !c.Prune {
		c.checkLostAccess(j)
	}
	if len(c.refusal.Problems) > problems {
		c.refusal.Cause = cause.Removes
	}

	if j.Origin.KeepCount {
		c.warnOfCount(j)
	}
}

// warnOfCount reports where a kept count differs from the result of kubectl.
func (c *checker) warnOfCount(j *job) {
	if old := j.previous(); old != nil && old.Origin != nil && !old.Origin.KeepCount && j.TaskGroups[0].Count != 1 {
		c.warn(j, "%s keeps its count, although kubectl would reset it to 1 when replicas is removed", j)
	}
	if j.has("HorizontalPodAutoscaler") && !j.HasScaling() {
		c.warn(j, "the autoscaler of %s is omitted, because its count is 0; after scaling it up, apply again", j)
	}
}

// CheckStart reports whether starting a stopped job would restore Services, routes or policies that have changed. later
// holds the jobs that were changed after it stopped.
func CheckStart(stopped *state.Job, later []*state.Job) *Refusal {
	if !isConverted(stopped) {
		return nil
	}

	c, old := newChecker(Apply{}), newJob(stopped)
	for _, spec := range later {
		if spec.Stop || !isConverted(spec) || spec.Namespace != old.Namespace {
			continue
		}

		j := newJob(spec)
		if !j.isRecorded() || !old.isRecorded() {
			if j.restricts(&old.access) {
				c.refuse("", "%s has taken over its traffic, and admits fewer clients", j)
			}
			continue
		}

		for _, o := range j.Origin.Objects {
			if hasKind(o.Name, "Service", "Ingress", "HTTPRoute", "NetworkPolicy") && c.isStale(old, o) {
				c.refuse("", "%s was applied with %s since it stopped", describe(o.Name, stopped), j)
			}
		}
		c.checkRoutes(j, old)
	}

	c.refusal.Remedies = []string{"Start it with `drover apply` and the current manifests"}
	return c.verdict()
}

// checkPair compares an applied job with one that stays as it is.
func (c *checker) checkPair(j, other *job) {
	if !c.spend(1) {
		return
	}
	if !other.finished {
		c.checkClients(j, other)
	}

	if j.Namespace == other.Namespace && !other.isRecorded() && !other.finished {
		c.checkSharedAccess(j, other)
	}
	if j.Namespace == other.Namespace && other.Origin != nil {
		c.checkLeftOut(j, other)
		c.checkRoutes(j, other)
	}
}

// spend counts comparisons, and reports whether they are within the limit.
func (c *checker) spend(amount int) bool {
	c.work += amount
	return c.work <= maxWork
}

func (c *checker) verdict() *Refusal {
	switch {
	case len(c.refusal.Problems) > 0:
		c.refusal.Cause = cmp.Or(c.refusal.Cause, cause.InputMissing) // a workload or an object is not in the input
		return &c.refusal
	case c.work > maxWork:
		return &Refusal{
			Problems: []string{"there are too many objects to compare with the stored jobs"},
			Remedies: []string{"Apply fewer applications at a time"},
		}
	}
	return nil
}

func (c *checker) refuse(remedy, format string, args ...any) {
	r, text := &c.refusal, c.format(format, args...)
	if len(r.Problems) <= maxListed {
		r.Problems = appendNew(r.Problems, text)
		r.Remedies = appendNew(r.Remedies, remedy)
	}
}

func (c *checker) warn(j *job, format string, args ...any) {
	text := c.format(format, args...)
	if all := c.result.Warnings[j.Job]; len(all) < maxListed {
		c.result.Warnings[j.Job] = appendNew(all, text)
	}
}

// format returns a message of limited length, and counts its cost. Clients choose the names in it.
func (c *checker) format(format string, args ...any) string {
	text := fmt.Sprintf(format, args...)
	c.spend(messageCost + len(text))
	return fmt.Sprintf("%.1000s", text)
}

func appendNew(list []string, text string) []string {
	if slices.Contains(list, text) {
		return list
	}
	return append(list, text)
}

// pruneCommand returns how to delete objects of an applied job. It names a stack where possible, because pruning
// without one is refused if the namespace has unrelated jobs.
func (c *checker) pruneCommand(j *job) string {
	if slices.ContainsFunc(c.Jobs, func(o *state.Job) bool { return o.Namespace != j.Namespace }) {
		return "apply all jobs of these namespaces with `drover apply --prune`"
	}

	stored := cmp.Or(j.stored, j)
	return "apply the whole application with `drover apply --stack " +
		wording.ShellQuote(cmp.Or(c.Stack, stored.Stack, "NAME")) + " --prune`"
}

// includeOrStop returns the remedy for a job that is not in the input.
func (c *checker) includeOrStop(other *job) string {
	include := "Include the manifests of " + other.String()
	elsewhere := len(c.Jobs) > 0 && c.Jobs[0].Namespace != other.Namespace
	if c.Stack != "" && (elsewhere || other.Stack != c.Stack) { // it would join the stack, and be pruned next time
		include += ", without --stack and --prune"
	}

	if other.Stack != "" && other.Stack == c.Stack && !elsewhere {
		return include + ", or stop it by applying the whole stack with `drover apply --prune`"
	}
	return include + ", or stop it first with " + wording.InlineCommand("job stop", other.Namespace, other.ID)
}
