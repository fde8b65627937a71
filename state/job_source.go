package state

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/feature"
)

// StackSource makes a stack follow a directory of a Git repository. It exists independently of the stack, which its
// first apply creates. From level 7 on.
type StackSource struct {
	Namespace string
	Name      string // of the stack
	Settings  SourceSettings
	Sealed    []byte // the credentials, encrypted like a variable
	DataKey   string // ID of the DataKey that decrypts Sealed
	Paused    string `json:",omitempty"` // "", or one of the SourcePausedBy constants

	// SettingsIndex is the Raft index of the last change to the fields above. A run that began earlier is rejected.
	SettingsIndex uint64
	// InputIndex is the Raft index of the last change to a setting that affects what apply does.
	InputIndex uint64
	// Confirmed is set once a user has resumed the source after its plan, or a run has applied. From level 8 on.
	Confirmed bool `json:",omitempty"`

	// The leader writes these fields.
	LastRun *SourceRun     `json:",omitempty"`
	Applied *StackVersion  `json:",omitempty"` // the jobs after the last run that applied; their versions are retained
	Failure *SourceFailure `json:",omitempty"`
	Report  *SourceReport  `json:",omitempty"`

	CreateIndex uint64
	ModifyIndex uint64
}

// Values of StackSource.Paused.
const (
	SourcePausedByUser    = "user"
	SourcePausedByRestore = "restore"
	SourcePausedByRevert  = "revert" // from level 8 on
	SourcePausedByPlan    = "plan"   // LastRun has the plan, which resuming confirms; from level 8 on
)

// NeedsConfirmation reports whether the next run of a source may change what exists only after a user has seen its
// plan. A repository lacks the ignored files and the flags with which the stack was applied before.
func (s *Snapshot) NeedsConfirmation(src *StackSource) bool {
	hasApplied := src.Applied != nil || (src.LastRun != nil && src.LastRun.Applied)
	return s.Level() >= feature.SourcePauses && !src.Confirmed && !hasApplied
}

// PausedByRevert returns the source that reverting a stack, or one of its jobs, would pause. It may be nil.
func (s *Snapshot) PausedByRevert(namespace, stack string) *StackSource {
	if src := s.StackSource(namespace, stack); src != nil && src.Paused == "" && s.Level() >= feature.SourcePauses {
		return src
	}
	return nil
}

// pauseReverted keeps the next change of the repository from deploying what a user has just reverted.
func (t *tx) pauseReverted(namespace, stack string) {
	if src := t.next.PausedByRevert(namespace, stack); src != nil {
		row := *src
		row.Paused, row.SettingsIndex, row.Failure = SourcePausedByRevert, t.index, nil
		t.putSource(&row)
	}
}

// SourceSettings are the settings of a StackSource that are not secret.
type SourceSettings struct {
	URL    string
	Branch string
	Path   string   `json:",omitempty"` // directory in the repository
	Policy string   `json:",omitempty"` // delegated to each run; emptied by removeStackSources and keepSourceSettings
	Args   []string `json:",omitempty"` // additional flags of apply

	Insecure     bool   `json:",omitempty"` // allows git:// and http://
	Username     string `json:",omitempty"` // for HTTPS
	CACert       string `json:",omitempty"` // PEM certificates that the Git server and the forge are verified with
	HostKey      string `json:",omitempty"` // the pinned SSH host key
	DeployKey    string `json:",omitempty"` // public half of the SSH key
	AgeRecipient string `json:",omitempty"` // public half of the age identity
	CommitStatus bool   `json:",omitempty"` // the credentials include a token for posting commit statuses
	ForgeURL     string `json:",omitempty"` // web root of the forge, if URL does not imply it
}

// SourceRun is an attempt to apply a commit. The leader runs apply again only if Tree, EnvIndex or InputIndex would
// differ, if the run was not Applied, or on request.
type SourceRun struct {
	ID         string
	Commit     string
	Tree       string `json:",omitempty"` // hash of the directory; "" if it does not exist
	EnvIndex   uint64 `json:",omitempty"` // ModifyIndex of the variable stacks/NAME/env; 0 if it does not exist
	InputIndex uint64 // see StackSource
	Time       int64  // cluster time

	// Applied means that the jobs were stored, or were already up to date. Error is also set if a later step failed.
	Applied  bool     `json:",omitempty"`
	Error    string   `json:",omitempty"`
	Warnings []string `json:",omitempty"`
	Output   string   `json:",omitempty"` // the end of what apply printed
}

// SourceFailure is an error that the leader retries, such as an unreachable Git server.
type SourceFailure struct {
	Since  int64  // cluster time of the first failed attempt
	Commit string `json:",omitempty"` // that could not be applied; only in a failure that 0.7.0 has stored
	Error  string
}

// SourceReport is the last commit status that the leader sent to the forge.
type SourceReport struct {
	RunID  string
	Commit string
	State  string // "pending", "success" or "failure"; "" while the leader retries
	Error  string `json:",omitempty"` // why the forge refused it
}

const (
	maxStackSources = 200       // in a cluster, whose leader polls each every minute
	maxSourceBytes  = 64 << 10  // of the settings, and of the credentials
	maxRunBytes     = 256 << 10 // of what the leader records with one command
)

func stackSourceTable() tableSpec[StackSource] {
	return tableSpec[StackSource]{
		name: "stack-sources", key: func(s *StackSource) string { return rowKey(s.Namespace, s.Name) },
		backup:  backupPlain,
		indexes: func(s *StackSource) (*uint64, *uint64) { return &s.CreateIndex, &s.ModifyIndex },
		commands: []commandKind{
			command[PutStackSource](), command[PauseStackSource](), command[DeleteStackSource](),
			command[RecordStackSource](),
		},
		times: func(s *StackSource) (out []int64) {
			if s.LastRun != nil {
				out = append(out, s.LastRun.Time)
			}
			if s.Applied != nil {
				out = append(out, s.Applied.Time)
			}
			if s.Failure != nil {
				out = append(out, s.Failure.Since)
			}
			return out
		},
	}
}

// StackSource returns the source that a stack follows, or nil.
func (s *Snapshot) StackSource(namespace, name string) *StackSource {
	return tableOf[StackSource](s).get(rowKey(namespace, name))
}

// StackSources yields the sources of a namespace ("*" means all), sorted by namespace and name.
func (s *Snapshot) StackSources(namespace string) iter.Seq[*StackSource] {
	if namespace == "*" {
		return tableOf[StackSource](s).all()
	}
	return tableOf[StackSource](s).prefixed(rowKey(namespace, ""))
}

// StackSourcesIndex returns the index of the last change to any source.
func (s *Snapshot) StackSourcesIndex() uint64 { return changedAt[StackSource](s) }

func (t *tx) putSource(row *StackSource) {
	tableOf[StackSource](t.next).put(t, row)
	t.changes.dirty = true // the table has no topic, so this wakes the blocking queries
}

// editSource returns a copy of a source's row.
func (t *tx) editSource(namespace, name string) (*StackSource, error) {
	old := t.next.StackSource(namespace, name)
	if old == nil {
		return nil, fmt.Errorf("the Git source of stack %q in namespace %q: %w", truncate(name, maxNameBytes),
			truncate(namespace, maxNameBytes), ErrNotFound)
	}
	return new(*old), nil
}

// PutStackSource creates a source, or replaces its settings and credentials. A paused source stays paused, but one
// that waits with a plan makes another.
type PutStackSource struct {
	RequestID       string
	Namespace, Name string
	Settings        SourceSettings
	Sealed          []byte
	DataKey         string
	SettingsIndex   uint64 // expected index, or 0 if the source must not exist
	Time            int64
}

func (c PutStackSource) info() commandInfo {
	object := fmt.Sprintf("stack %s/%s from %.300q, branch %.100q, with policy %.200s", c.Namespace, c.Name,
		c.Settings.URL, c.Settings.Branch, c.Settings.Policy)
	return commandInfo{kind: "PutStackSource", level: feature.StackSources, at: c.Time, request: c.RequestID,
		object: object}
}

func (c PutStackSource) validate() error {
	if err := checkName(c.Name); err != nil {
		return fmt.Errorf("follow stack %q: name: %w: %w", truncate(c.Name, maxNameBytes), err, ErrInvalid)
	}
	if len(marshal(c.Settings)) > maxSourceBytes || len(c.Sealed) > maxSourceBytes {
		return fmt.Errorf("follow stack %q: the settings and the credentials are limited to %d bytes each: %w",
			c.Name, maxSourceBytes, ErrLimit)
	}
	return nil
}

func (c PutStackSource) apply(t *tx) (any, error) {
	encrypted := len(c.Sealed) > 0 && t.next.DataKey(c.DataKey) != nil
	if !encrypted || checkName(c.Namespace) != nil || checkName(c.Name) != nil {
		return nil, fmt.Errorf("follow a stack: the credentials are not encrypted, or the namespace or name is "+
			"invalid: %w", ErrInvalid)
	}
	if err := t.next.checkNotDeleted(c.Namespace); err != nil {
		return nil, err
	}

	all, row := tableOf[StackSource](t.next), StackSource{Namespace: c.Namespace, Name: c.Name, InputIndex: t.index}
	if old := t.next.StackSource(c.Namespace, c.Name); old != nil {
		row = *old
	} else if all.count() >= maxStackSources {
		return nil, fmt.Errorf("follow stack %q: the cluster already has the maximum of %d Git sources: %w", c.Name,
			maxStackSources, ErrLimit)
	}
	if row.SettingsIndex != c.SettingsIndex {
		return nil, fmt.Errorf("follow stack %q: its source was changed concurrently: %w", c.Name, ErrIndexMismatch)
	}

	// New credentials, or another URL or branch with the same files, must not undo a revert.
	was, is := row.Settings, c.Settings
	if was.Path != is.Path || was.Policy != is.Policy || !slices.Equal(was.Args, is.Args) {
		row.InputIndex = t.index
	}

	row.Settings, row.Sealed, row.DataKey = c.Settings, c.Sealed, c.DataKey
	row.SettingsIndex, row.Failure = t.index, nil
	if row.Report != nil && row.Report.Error != "" { // the forge may accept the new token
		row.Report = nil
	}
	if row.Paused == SourcePausedByPlan {
		row.Paused, row.LastRun = "", nil
	}
	t.putSource(&row)
	t.ensureNamespace(c.Namespace)
	return Done{Index: t.index}, nil
}

// PauseStackSource pauses or resumes a source. A resumed source applies only what has changed since its last run.
type PauseStackSource struct {
	RequestID       string
	Namespace, Name string
	Resume          bool
	Time            int64
}

func (c PauseStackSource) info() commandInfo {
	object := "stack " + c.Namespace + "/" + c.Name
	if c.Resume {
		object += " (resume)"
	}
	return commandInfo{kind: "PauseStackSource", level: feature.StackSources, at: c.Time, request: c.RequestID,
		object: object}
}

func (c PauseStackSource) apply(t *tx) (any, error) {
	row, err := t.editSource(c.Namespace, c.Name)
	if err != nil {
		return nil, err
	}

	paused := SourcePausedByUser
	if c.Resume {
		paused = ""
	}
	if c.Resume && row.Paused == SourcePausedByPlan {
		row.Confirmed, row.LastRun = true, nil
	}
	if row.Paused != paused {
		row.Paused, row.SettingsIndex, row.Failure = paused, t.index, nil
		t.putSource(row)
	}
	return Done{Index: t.index}, nil
}

// DeleteStackSource deletes a source with its credentials. The stack and its jobs remain.
type DeleteStackSource struct {
	RequestID       string
	Namespace, Name string
	Time            int64
}

func (c DeleteStackSource) info() commandInfo {
	return commandInfo{kind: "DeleteStackSource", level: feature.StackSources, at: c.Time, request: c.RequestID,
		object: "stack " + c.Namespace + "/" + c.Name}
}

func (c DeleteStackSource) apply(t *tx) (any, error) {
	row, err := t.editSource(c.Namespace, c.Name)
	if err != nil {
		return nil, err
	}

	tableOf[StackSource](t.next).remove(t, rowKey(c.Namespace, c.Name))
	t.changes.dirty = true
	t.releaseApplied(c.Namespace, row.Applied)
	return Done{Index: t.index}, nil
}

// RecordStackSource stores what the leader has found out about a source. A nil field leaves the stored one unchanged.
type RecordStackSource struct {
	Term            uint64
	Namespace, Name string
	SettingsIndex   uint64 // expected index
	Time            int64

	Run     *SourceRun     `json:",omitempty"`
	Failure *SourceFailure `json:",omitempty"` // an empty one ends the failure, as does a Run
	Report  *SourceReport  `json:",omitempty"`

	Planned bool `json:",omitempty"` // Run has only made a plan, which pauses the source; from level 8 on
}

func (c RecordStackSource) info() commandInfo {
	level := max(feature.StackSources, needs(feature.SourcePauses, c.Planned))
	return commandInfo{kind: "RecordStackSource", level: level, at: c.Time, leader: true, term: c.Term}
}

func (c RecordStackSource) validate() error {
	if len(marshal([]any{c.Run, c.Failure, c.Report})) > maxRunBytes {
		return fmt.Errorf("record the result of stack %q: it has more than %d bytes: %w",
			truncate(c.Name, maxNameBytes), maxRunBytes, ErrLimit)
	}
	return nil
}

func (c RecordStackSource) apply(t *tx) (any, error) {
	row, err := t.editSource(c.Namespace, c.Name)
	if err != nil {
		return nil, err
	}

	// A restore pauses a source without a new index.
	if row.SettingsIndex != c.SettingsIndex || (c.Run != nil && row.Paused != "") {
		return nil, fmt.Errorf("the Git source of stack %q was paused or changed: %w", c.Name, ErrConflict)
	}

	if c.Run != nil {
		run := *c.Run
		// The jobs may have been committed after apply gave up waiting for them.
		run.Applied = run.Applied || (row.LastRun != nil && row.LastRun.ID == run.ID && row.LastRun.Applied)
		row.LastRun, row.Failure = &run, nil
		row.Confirmed = row.Confirmed || (run.Applied && t.next.Level() >= feature.SourcePauses)
	}
	if c.Planned {
		row.Paused, row.SettingsIndex = SourcePausedByPlan, t.index
	}
	if c.Failure != nil {
		row.Failure = c.Failure
		if c.Failure.Error == "" {
			row.Failure = nil
		}
	}
	if c.Report != nil {
		row.Report = c.Report
	}

	t.putSource(row)
	return Done{Index: t.index}, nil
}

// SourceApply identifies the run of a source that sends an ApplyJobs command. The command stores the run along with
// the jobs, so that a new leader does not repeat it. It fails if the leader or the source has changed.
type SourceApply struct {
	Term          uint64
	SettingsIndex uint64
	Run           SourceRun
}

// recordRun stores the run of an ApplyJobs command, after its jobs and its stack version.
func (t *tx) recordRun(namespace, name string, from *SourceApply) error {
	k := t.next.Stack(namespace, name)
	if k == nil {
		return fmt.Errorf("the apply of a Git source must name its stack: %w", ErrInvalid)
	}

	if k.ModifyIndex == t.index {
		labeled := *k
		labeled.Versions = slices.Clone(k.Versions)
		labeled.Versions[0].Commit = from.Run.Commit
		tableOf[Stack](t.next).put(t, &labeled)
	}

	run := from.Run
	run.Applied = true
	record := RecordStackSource{Namespace: namespace, Name: name, SettingsIndex: from.SettingsIndex, Run: &run}
	if _, err := record.apply(t); err != nil {
		return err
	}

	row := *t.next.StackSource(namespace, name)
	previous := row.Applied
	row.Applied = new(k.Versions[0])
	row.Applied.Time, row.Applied.Commit = t.now, run.Commit
	t.putSource(&row)
	t.releaseApplied(namespace, previous)
	return nil
}

// releaseApplied prunes the job versions that only a source referred to.
func (t *tx) releaseApplied(namespace string, applied *StackVersion) {
	if applied != nil {
		t.releaseVersions(namespace, []StackVersion{*applied})
	}
}

// removeStackSources deletes the sources of a deleted namespace. Other sources lose a policy that is scoped to it.
func (t *tx) removeStackSources(namespace string) {
	all := tableOf[StackSource](t.next)
	for _, old := range slices.Collect(all.all()) {
		if old.Namespace == namespace {
			all.remove(t, all.key(old))
		} else if strings.HasSuffix(old.Settings.Policy, "@"+namespace) {
			row := *old
			row.Settings.Policy, row.SettingsIndex = "", t.index
			t.putSource(&row)
		}
	}
}

// pauseStackSources pauses the sources of a private snapshot that is being restored. A user may have restored it to
// undo the newest commit.
func (s *Snapshot) pauseStackSources() {
	for _, old := range slices.Collect(s.StackSources("*")) {
		if row := *old; row.Paused == "" {
			row.Paused, row.Failure = SourcePausedByRestore, nil
			tableOf[StackSource](s).insert(&row)
		}
	}
}

// keepSourceSettings keeps a private copy of the cluster's own backup from bringing back access that was revoked. live
// is the state that it replaces. A source that was deleted since returns with its keys, but without a policy.
func (s *Snapshot) keepSourceSettings(live *Snapshot) {
	for _, old := range slices.Collect(s.StackSources("*")) {
		row := *old
		if current := live.StackSource(old.Namespace, old.Name); current != nil {
			row.Settings, row.InputIndex = current.Settings, current.InputIndex
			row.Sealed, row.DataKey = current.Sealed, current.DataKey
		} else {
			row.Settings.Policy = ""
		}
		tableOf[StackSource](s).insert(&row)
	}
}

// pauseSource carries out RegisterJob.PausesSource. old is the job that the command replaces, or nil.
func (c RegisterJob) pauseSource(t *tx, old *Job) {
	if c.PausesSource && old != nil {
		t.pauseReverted(old.Namespace, old.Stack)
	}
}
