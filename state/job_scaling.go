package state

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/state/cause"
)

// Scaling holds the bounds of a group's count and the policy by which the leader adjusts it. From level 4 on.
//
// The count of such a group belongs to the cluster: TaskGroup.Count is the current count in the job's row, and the
// count that the job file declared in the row of a version.
type Scaling struct {
	Min     int
	Max     int
	Enabled bool           // if false, the bounds only limit manual scaling
	Policy  *ScalingPolicy `json:",omitempty"`
}

// ScalingPolicy holds the autoscaler's targets. A zero target is unset. The target that needs the most allocations
// determines the count.
type ScalingPolicy struct {
	CPU           int             `json:",omitempty" diff:"cpu"`            // percent of the reserved CPU
	Memory        int             `json:",omitempty"`                       // percent of the reserved memory
	MilliRequests int64           `json:",omitempty" diff:"requests,milli"` // per second and allocation, times 1000
	Latency       time.Duration   `json:",omitempty"`                       // 95th percentile at the ingress
	Metrics       []ScalingMetric `json:",omitempty" diff:"metric"`
	Cooldown      time.Duration   `json:",omitempty"` // how long the load must stay low before the group shrinks
	Idle          time.Duration   `json:",omitempty"` // time without requests before scaling to 0; only if Min is 0
}

// ScalingMetric is a target for a Prometheus metric that each allocation serves.
type ScalingMetric struct {
	Name        string            `diff:",label"`
	PortLabel   string            `diff:"port"`
	Path        string            `json:",omitempty"`
	Labels      map[string]string `json:",omitempty"`   // only series with these labels are summed
	MilliTarget int64             `diff:"target,milli"` // per allocation, times 1000
}

// Defaults of a ScalingPolicy.
const (
	DefaultScalingCPU      = 60
	DefaultScalingCooldown = 5 * time.Minute
	DefaultScalingIdle     = 15 * time.Minute
	DefaultMetricsPath     = "/metrics"
)

// Automatic reports whether the leader adjusts the count. s may be nil.
func (s *Scaling) Automatic() bool { return s != nil && s.Enabled && s.Policy != nil }

// ScalesToZero reports whether the group is scaled to 0 when it is idle. s may be nil.
func (s *Scaling) ScalesToZero() bool { return s.Automatic() && s.Min == 0 }

// GroupScale records how a group has been scaled. It is stored in the job's row, never in a version.
type GroupScale struct {
	Declared int              // the count in the job's current version
	Count    int              // the current count; it tells whether a client has edited a job that it read
	Override *ScalingOverride `json:",omitempty"`
	Events   []ScalingEvent   `json:",omitempty"` // the last MaxScalingEvents changes, newest first
	Tasks    []TaskScale      `json:",omitempty"` // the amounts that vertical scaling has set
}

// ScalingOverride keeps the autoscaler from undoing a user's change for ScalingOverrideTime.
type ScalingOverride struct {
	Count   int
	Ceiling bool  `json:",omitempty"` // the user lowered the count, so Count is an upper instead of a lower bound
	Since   int64 // cluster time
}

// Until returns the time at which the override expires.
func (o *ScalingOverride) Until() int64 { return o.Since + int64(ScalingOverrideTime) }

// ScalingEvent is one change of a group's count, or of the size of one of its tasks.
type ScalingEvent struct {
	Time    int64 // cluster time
	Index   uint64
	From    int
	To      int
	By      string      // a ScaledBy constant
	Actor   string      `json:",omitempty"` // the user, see By
	Message string      `json:",omitempty"`
	Resize  *TaskResize `json:",omitempty"` // set by vertical scaling, which leaves the count unchanged
}

// Causes of a ScalingEvent.
const (
	ScaledByUser       = "user"       // a request to scale the job
	ScaledByJob        = "job"        // a new version changed the count or its bounds
	ScaledByAutoscaler = "autoscaler" // the load changed
	ScaledByIdle       = "idle"       // there were no requests
	ScaledByWake       = "wake"       // a request arrived while the count was 0
)

const (
	// MaxScalingEvents is the number of events that are retained for each group.
	MaxScalingEvents = 10
	// ScalingOverrideTime is how long a ScalingOverride lasts.
	ScalingOverrideTime = 30 * time.Minute

	maxScalingMetrics = 10
	maxScalingMessage = 256
	maxMilliTarget    = 1e15
)

// ActiveOverride returns the override of a group that is in effect at a cluster time, or nil.
func (j *Job) ActiveOverride(group string, now int64) *ScalingOverride {
	if o := j.Scaled[group].Override; o != nil && now < o.Until() {
		return o
	}
	return nil
}

// ScalingBounds returns the range within which the leader may set the count of a group that has a scaling block: its
// bounds, narrowed by an active override.
func (j *Job) ScalingBounds(g *TaskGroup, now int64) (low, high int) {
	low, high = g.Scaling.Min, g.Scaling.Max
	switch o := j.ActiveOverride(g.Name, now); {
	case o == nil:
	case o.Ceiling:
		high = g.Scaling.clamp(o.Count)
	default:
		low = g.Scaling.clamp(o.Count)
	}
	return low, high
}

func (s *Scaling) clamp(count int) int { return max(s.Min, min(s.Max, count)) }

// MaxCount returns the highest count that the group can have without a new job version.
func (g *TaskGroup) MaxCount() int {
	if g.Scaling != nil {
		return max(g.Count, g.Scaling.Max)
	}
	return g.Count
}

// PreservedCount returns the count that a new version of the group g must declare to keep the job's current count, as
// far as its bounds allow. The job must have a group of that name.
func (j *Job) PreservedCount(g *TaskGroup) int {
	current := j.Group(g.Name)
	if g.Scaling == nil {
		return current.Count
	}
	if s, scaled := j.Scaled[g.Name]; scaled && current.Scaling != nil && s.Declared == g.Scaling.clamp(s.Declared) {
		return s.Declared
	}
	return g.Scaling.clamp(current.Count)
}

// HasScaling reports whether a group of the job has a scaling block, which needs level 4. j may be nil.
func (j *Job) HasScaling() bool {
	return j != nil && slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool { return g.Scaling != nil })
}

// HasHTTPRoute reports whether a service of the group defines an HTTP route, in an ingress block or in Traefik tags.
func (g *TaskGroup) HasHTTPRoute() bool {
	return slices.ContainsFunc(g.AllServices(), func(s Service) bool {
		routes, _ := TaggedRoutes(s.Name, slices.DeleteFunc(slices.Clone(s.Tags), isMiddlewareTag))
		interpolated := slices.ContainsFunc(s.Tags, func(tag string) bool {
			return strings.HasPrefix(tag, "traefik.") && strings.Contains(tag, "${")
		})
		return s.Ingress != nil && s.Ingress.Port == 0 || len(routes) > 0 || interpolated
	})
}

// restoreDeclaredCounts replaces the counts that the cluster has set with those of the job's version. It does not
// modify the groups, which may be shared with a stored row.
func (j *Job) restoreDeclaredCounts() {
	if len(j.Scaled) == 0 {
		return
	}
	j.TaskGroups = slices.Clone(j.TaskGroups)
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if s, scaled := j.Scaled[g.Name]; scaled && g.Count == s.Count {
			g.Count = s.Declared
			if g.Scaling != nil { // a client may have changed the bounds
				g.Count = g.Scaling.clamp(g.Count)
			}
		}
	}
}

// keepCounts gives j, the row of a new version, the counts that the cluster has set and the scaling events of old.
func (t *tx) keepCounts(old, j *Job, scales bool) {
	if old == nil || old.Purge || t.next.meta.Level < 4 {
		return
	}
	old = t.next.WithRetainedGroups(old)
	j.TaskGroups = slices.Clone(j.TaskGroups)
	for i := range j.TaskGroups {
		if g := &j.TaskGroups[i]; old.Group(g.Name) != nil {
			t.keepCount(old, j, g, scales)
		}
	}
}

func (t *tx) keepCount(old, j *Job, g *TaskGroup, scales bool) {
	before := old.Group(g.Name)
	s, scaled := old.Scaled[g.Name]
	if !scaled && !scales && g.Scaling == nil {
		return
	}
	if !scaled {
		s.Declared = before.Count
	}
	if j.Reason == "" || j.Cause == cause.VariablesChanged { // a revert returns to the amounts of its version
		s.Tasks = scalesInForce(s.Tasks, before)
	}
	declared := g.Count
	switch {
	case g.Scaling == nil || before.Scaling == nil:
		s.Override = nil
	case j.Reason != "" && !scales: // a revert or a retry
		g.Count = g.Scaling.clamp(old.CountInForce(before))
	case sameDeclaration(g, before, s.Declared):
		g.Count = g.Scaling.clamp(before.Count)
	default:
		s.Override = nil
	}
	event := ScalingEvent{From: before.Count, To: g.Count, By: ScaledByUser, Message: t.scaleMessage}
	if !scales {
		event.By, event.Message = ScaledByJob, fmt.Sprintf("version %d was registered", j.Version)
	}
	s.Declared = declared
	if scaled || g.Count != before.Count || g.Count != declared {
		t.recordScale(j, g.Name, s, event)
	}
}

// sameDeclaration reports whether g declares the same count as before did. An omitted count follows the minimum.
func sameDeclaration(g, before *TaskGroup, declared int) bool {
	return g.Count == declared || g.Count == max(1, g.Scaling.Min) && declared == max(1, before.Scaling.Min)
}

// recordScale stores s in j, which must be a private copy, with the event if the count has changed.
func (t *tx) recordScale(j *Job, group string, s GroupScale, e ScalingEvent) {
	s.Count = e.To
	if e.From != e.To || e.Resize != nil {
		e.Time, e.Index, e.Actor = t.now, t.index, t.actor
		e.Message = truncate(e.Message, maxScalingMessage)
		s.Events = append([]ScalingEvent{e}, s.Events[:min(len(s.Events), MaxScalingEvents-1)]...)
	}
	scaled := map[string]GroupScale{}
	maps.Copy(scaled, j.Scaled)
	scaled[group] = s
	j.Scaled = scaled
}

// ScaleGroup sets the count of a group that has a scaling block. It creates no version, and leaves JobModifyIndex and
// the deployment's status unchanged. The result is a RegisterJobResult. From level 4 on.
type ScaleGroup struct {
	RequestID string `json:",omitempty"` // set for users
	Term      uint64 `json:",omitempty"` // set for the leader's own decisions
	Namespace string
	JobID     string
	Group     string
	From      int // the Job.CountInForce that the decision is based on; ErrIndexMismatch if it has changed
	To        int
	By        string // a ScaledBy constant other than ScaledByJob; ScaledByUser starts a ScalingOverride
	Message   string `json:",omitempty"`
	Resume    bool   `json:",omitempty"` // end the override instead of setting the count; only with ScaledByUser
	Time      int64
}

func (c ScaleGroup) info() commandInfo {
	return commandInfo{
		kind: "ScaleGroup", level: 4, at: c.Time, request: c.RequestID, leader: c.By != ScaledByUser, term: c.Term,
		object: "job " + c.Namespace + "/" + c.JobID,
	}
}

func (c ScaleGroup) apply(t *tx) (any, error) {
	old := t.next.Job(c.Namespace, c.JobID)
	if err := c.check(t, old); err != nil {
		return nil, fmt.Errorf("scale group %q of job %q: %w", truncate(c.Group, maxNameBytes),
			truncate(c.JobID, maxNameBytes), err)
	}
	j := *t.proveScaledGroups(old)
	j.TaskGroups = slices.Clone(j.TaskGroups)
	g := j.Group(c.Group)
	s, scaled := j.Scaled[c.Group]
	if !scaled {
		s.Declared = g.Count
	}
	if c.Resume {
		resumed := j.ActiveOverride(c.Group, t.now) != nil
		s.Override = nil
		t.recordScale(&j, c.Group, s, ScalingEvent{From: g.Count, To: g.Count})
		t.putJob(&j)
		return registerResult(&j, resumed), nil
	}
	if c.By == ScaledByUser && g.Scaling.Automatic() {
		ceiling := c.To < c.From
		if o := j.ActiveOverride(c.Group, t.now); o != nil && c.To == c.From {
			ceiling = o.Ceiling // repeating a request extends its override
		}
		if c.To == 0 && t.next.meta.Level >= 5 { // from level 5 on, this also holds a sleeping group at 0
			ceiling = true
		}
		s.Override = &ScalingOverride{Count: c.To, Ceiling: ceiling, Since: t.now}
	}
	// A higher count that applies after the canaries are promoted survives the autoscaler's smaller steps.
	if pending := g.Count > c.From; !pending || c.By == ScaledByUser || c.To > g.Count {
		g.Count = c.To
	}
	t.setRolloutCount(&j, c.Group, c.To)
	t.recordScale(&j, c.Group, s, ScalingEvent{From: c.From, To: c.To, By: c.By, Message: c.Message})
	s = j.Scaled[c.Group]
	s.Count = g.Count
	j.Scaled[c.Group] = s
	t.putJob(&j)
	return registerResult(&j, c.From != c.To), nil
}

// check returns why the command cannot be applied to the job j, which may be nil.
func (c ScaleGroup) check(t *tx, j *Job) error {
	if j == nil || j.Group(c.Group) == nil {
		return ErrNotFound
	}
	g := j.Group(c.Group)
	switch {
	case !slices.Contains([]string{ScaledByUser, ScaledByAutoscaler, ScaledByIdle, ScaledByWake}, c.By),
		c.Resume && c.By != ScaledByUser:
		return fmt.Errorf("invalid cause %q: %w", truncate(c.By, maxNameBytes), ErrInvalid)
	case j.Stop:
		return fmt.Errorf("the job is stopped: %w", ErrConflict)
	case g.Scaling == nil, c.By != ScaledByUser && !g.Scaling.Automatic():
		return fmt.Errorf("the group has no active scaling policy: %w", ErrConflict)
	case c.Resume:
		return nil
	case c.From != j.CountInForce(g):
		return fmt.Errorf("the count is %d, not %d: %w", j.CountInForce(g), c.From, ErrIndexMismatch)
	}
	low, high := g.Scaling.Min, g.Scaling.Max
	if c.By != ScaledByUser {
		low, high = j.ScalingBounds(g, t.now)
	}
	switch {
	case c.To < low || c.To > high:
		return fmt.Errorf("the count must be between %d and %d, got %d: %w", low, high, c.To, ErrInvalid)
	case c.By == ScaledByUser:
		return t.checkChange(j, c.To <= c.From)
	case c.To > c.From:
		return t.next.CheckNamespace(j)
	}
	return nil
}

// setRolloutCount updates the count that applies until a promotion and after a revert. j must be a private copy.
func (t *tx) setRolloutCount(j *Job, group string, count int) {
	if j.Rollout == nil || !j.Rollout.covers(group) {
		return
	}
	if r := j.Rollout.Groups[group]; r.Count != count && (!j.Rollout.succeeded() || r.Canarying()) {
		r.Count = count
		j.Rollout = j.Rollout.clone()
		j.Rollout.Groups[group] = r
		j.Rollout.ModifyIndex = t.index // rejects a RolloutChange that still has the previous count
	}
}

// proveScaledGroups makes a version that was deployed while a group was scaled to zero eligible as the stable version,
// if the group has healthy allocations by now. From level 5 on, that includes a system job that no node had matched.
func (t *tx) proveScaledGroups(j *Job) *Job {
	followsNodes := OnEveryNode(j.Type) && t.next.meta.Level >= 5
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		mayGrow := g.Scaling != nil || followsNodes
		if r := j.Rollout; !mayGrow || r == nil || !r.succeeded() || !r.covers(g.Name) || r.proves(g.Name) {
			continue
		}
		progress, current := j.Rollout.Groups[g.Name], t.next.runsVersion(j, g.Name)
		for a := range t.next.AllocsByJob(j.Namespace, j.ID) {
			if a.TaskGroup == g.Name && a.Serves() && current(a) {
				progress.Best++
			}
		}
		if progress.Best > 0 {
			r := j.Rollout.clone()
			r.Groups[g.Name] = progress
			j = t.withRollout(j, r)
		}
	}
	return j
}

// times returns the cluster times in s.
func (s GroupScale) times() (out []int64) {
	for _, e := range s.Events {
		out = append(out, e.Time)
	}
	for _, t := range s.Tasks {
		out = append(out, t.Time)
	}
	if s.Override != nil {
		out = append(out, s.Override.Since)
	}
	return out
}

// FormatMilli formats a number of thousandths as a decimal: 1500 is "1.5".
func FormatMilli(n int64) string { return strconv.FormatFloat(float64(n)/1000, 'f', -1, 64) }

func (v validation) scaling(j *Job, g *TaskGroup) {
	s := g.Scaling
	if s == nil {
		return
	}
	if j.Type != JobTypeService {
		v.errorf("scaling", "is valid only in service jobs; remove it")
	}
	v.between("scaling.min", s.Min, 0, maxCount, "")
	v.between("scaling.max", s.Max, 0, maxCount, "")
	switch {
	case s.Min > s.Max:
		v.errorf("scaling.min", "%d is greater than max (%d); lower min or raise max", s.Min, s.Max)
	case g.Count == 0 && j.Multiregion != nil: // each region sets the count
	case g.Count != s.clamp(g.Count):
		v.errorf("count", "must be between scaling.min (%d) and scaling.max (%d), got %d", s.Min, s.Max, g.Count)
	}
	if s.Policy != nil {
		v.scalingPolicy(s.Policy, g)
	}
	if !s.Automatic() || s.Min > 0 && s.Policy.MilliRequests == 0 && s.Policy.Latency == 0 || g.HasHTTPRoute() {
		return
	}
	const fix = "add an ingress block to a service of the group"
	if s.Min == 0 {
		v.errorf("scaling.min", "0 requires an HTTP route, because only a request at the ingress starts the group "+
			"again; %s, or set min = 1", fix)
	}
	if s.Policy.MilliRequests != 0 {
		v.errorf("scaling.policy.requests", "is measured at the ingress, but the group has no HTTP route; %s", fix)
	}
	if s.Policy.Latency != 0 {
		v.errorf("scaling.policy.latency", "is measured at the ingress, but the group has no HTTP route; %s", fix)
	}
}

func (v validation) scalingPolicy(p *ScalingPolicy, g *TaskGroup) {
	duration := func(name string, d, low, high time.Duration) {
		if d != 0 && (d < low || d > high) {
			v.errorf("scaling.policy."+name, "must be between %s and %s, got %s", low, high, d)
		}
	}
	v.between("scaling.policy.cpu", p.CPU, 0, 1000, "%") // tasks may use more CPU than they reserve
	v.between("scaling.policy.memory", p.Memory, 0, 100, "%")
	if p.MilliRequests != 0 {
		v.milliTarget("scaling.policy.requests", p.MilliRequests)
	}
	duration("latency", p.Latency, time.Millisecond, 10*time.Minute)
	duration("cooldown", p.Cooldown, time.Second, 24*time.Hour)
	duration("idle", p.Idle, time.Second, 30*24*time.Hour)
	v.atMost("scaling.policy.metric", len(p.Metrics), maxScalingMetrics)
	metrics := p.Metrics[:min(len(p.Metrics), maxScalingMetrics)]
	for i, m := range metrics {
		at := fmt.Sprintf("scaling.policy.metric[%d]", i)
		if slices.ContainsFunc(metrics[:i], func(o ScalingMetric) bool { return o.Name == m.Name }) {
			v.errorf(at, "metric %q is defined more than once", truncate(m.Name, maxNameBytes))
		}
		v.scalingMetric(at, &m, g)
	}
}

func (v validation) scalingMetric(at string, m *ScalingMetric, g *TaskGroup) {
	if ok, _ := regexp.MatchString(`^[a-zA-Z_:][a-zA-Z0-9_:]{0,255}$`, m.Name); !ok {
		v.errorf(at, "%q is not the name of a Prometheus metric; select series with labels = { … }",
			truncate(m.Name, maxNameBytes))
	}
	if m.PortLabel == "" || strings.Contains(m.PortLabel, "${") {
		v.errorf(at+".port", `must name the port that serves the metric, such as port = "http"`)
	} else {
		v.servicePort(at+".port", m.PortLabel, g)
	}
	if err := checkText(m.Path); err != nil || m.Path != "" && m.Path[0] != '/' || strings.Contains(m.Path, " ") {
		v.errorf(at+".path", "must be a path such as %q, got %q", DefaultMetricsPath, truncate(m.Path, maxNameBytes))
	}
	v.pairs(at+".labels", m.Labels, maxTextBytes)
	v.milliTarget(at+".target", m.MilliTarget)
}

func (v validation) milliTarget(field string, n int64) {
	if n < 1 || n > maxMilliTarget {
		v.errorf(field, "must be a number between 0.001 and %s, got %s", FormatMilli(maxMilliTarget), FormatMilli(n))
	}
}
