package state

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/drover-io/drover/state/cause"
)

// This file is the only code that derives a Release from a job's file or settings. That is needed for the versions that
// were stored below level 8. The rise to level 8 stores its results, so they cannot change.

// The comments of a job file that hold its record below level 8.
const (
	buildComment   = "// drover build: "
	projectComment = "# Services that run as an earlier release converted them:"
	notesComment   = "# IDs of the notes that `drover apply` has printed:"
)

var manifestHeader = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^# Converted from [A-Z][A-Za-z]+/.*\n(#.*\n|\n)*job "`)
})

// InferRelease returns the record of a version that was stored below level 8. file may be nil.
func InferRelease(j *Job, file *Submission) Release {
	hasHeader := file != nil && file.Format != FormatJSON
	r := Release{Origin: inferOrigin(j, file, hasHeader)}
	r.Extended = (r.Origin == FromCompose || r.Origin == FromConverted) && hasExtendedSettings(j)

	if hasHeader {
		r.readComments(file.Source)
	}
	r.Builds = r.BuildsOf(j)
	return r
}

func inferOrigin(j *Job, file *Submission, hasHeader bool) ReleaseOrigin {
	var text string
	if hasHeader {
		text = file.Source
	}
	header, _, _ := strings.Cut(text, "\n")

	followsDocker := func(g TaskGroup) bool {
		return slices.ContainsFunc(g.Tasks, func(t Task) bool { return t.Config["docker_defaults"] == true })
	}
	switch {
	case j.Origin != nil, hasHeader && isManifestFile(j, file):
		return FromManifests
	case strings.HasSuffix(header, " by `drover apply`."), strings.Contains(text, "\n"+projectComment):
		return FromCompose
	case strings.HasPrefix(header, "// Written by `drover deploy`,"), !hasHeader && looksGenerated(j):
		return FromDeploy
	case slices.ContainsFunc(j.TaskGroups, followsDocker):
		return FromConverted
	}
	return FromJobFile
}

// isManifestFile reports whether a job's file is a Kubernetes workload as the converter writes it.
func isManifestFile(j *Job, file *Submission) bool {
	isWorkload := len(j.TaskGroups) == 1 && j.TaskGroups[0].Name == j.ID
	return isWorkload && file.Variables == "" && len(file.VariableFlags) == 0 &&
		manifestHeader().MatchString(file.Source)
}

// looksGenerated reports whether a job has the names and the restart policy that `drover deploy` gives it.
func looksGenerated(j *Job) bool {
	g := j.Group(j.ID)
	if g == nil || g.Task(j.ID) == nil {
		return false
	}

	r := g.RestartPolicy
	return r.Attempts == 3 && r.Delay.Seconds() == 2 && r.Interval.Minutes() == 1 && r.Mode == RestartModeDelay
}

// hasExtendedSettings reports whether a job has settings that a Compose project gets only with x-drover.
func hasExtendedSettings(j *Job) bool {
	return slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool {
		staysOrHasData := g.Update.NoFallback || g.KeepsData()
		return g.Schedule != nil || g.Update.FallBackTogether || (g.Update.FailFast && staysOrHasData)
	})
}

func (r *Release) readComments(text string) {
	isSeparator := func(c rune) bool { return c == ' ' || c == '\r' || c == '\n' }
	for line := range strings.Lines(text) {
		if rest, found := strings.CutPrefix(line, buildComment); found {
			var b Build
			if err := json.Unmarshal([]byte(rest), &b); err == nil { // users can edit the file
				r.Builds = append(r.Builds, b)
			}
		} else if rest, found := strings.CutPrefix(line, notesComment); found {
			r.Notes = strings.FieldsFunc(rest, isSeparator)
		}
	}
}

// fileBefore returns the HCL file of a version or else of the newest one before it, or nil. A version that a client has
// read, changed and sent back has no file, or one in JSON.
func (s *Snapshot) fileBefore(j *Job) *Submission {
	for _, v := range s.JobVersions(j.Namespace, j.ID) {
		if v.Version > j.Version || v.CreateIndex != j.CreateIndex {
			continue
		}
		if file := s.Submission(j.Namespace, j.ID, v.Version); file != nil && file.Format == FormatHCL {
			return file
		}
	}
	return nil
}

// adoptReleases stores a record for each version that needs one. It also gives each stack a version for the jobs that
// have changed since its last one.
func (t *tx) adoptReleases() {
	for _, v := range slices.Collect(versionRows(t.next).all()) {
		file := t.next.fileBefore(v)
		r, hasOwner := InferRelease(v, file), v.ScheduleOf != "" || v.ParentID != ""
		if file != nil || (r.Origin != FromJobFile && !hasOwner) {
			t.storeRelease(v, r)
		}
	}

	for j := range t.next.Jobs() {
		if applied := t.next.appliedVersion(j); applied != nil && differsOnlyInCounts(applied, j) {
			t.recordScaling(applied, j)
		} else {
			t.noteVersion(j, j.Cause == cause.AutoReverted || j.Cause == cause.VariablesChanged)
		}
	}
}

// appliedVersion returns the earlier version of a job that the newest version of its stack has, or nil.
func (s *Snapshot) appliedVersion(j *Job) *Job {
	k := s.Stack(j.Namespace, j.Stack)
	if k == nil {
		return nil
	}

	members := k.Versions[0].Jobs
	if at, found := findMember(members, j.ID); found && members[at].Version < j.Version {
		return s.JobVersion(j.Namespace, j.ID, members[at].Version)
	}
	return nil
}

// differsOnlyInCounts reports whether a version may have been created by scaling an earlier one.
func differsOnlyInCounts(earlier, j *Job) bool {
	scaled := *j
	scaled.TaskGroups, scaled.Scaled = slices.Clone(j.TaskGroups), nil
	for i := range scaled.TaskGroups {
		if g := earlier.Group(scaled.TaskGroups[i].Name); g != nil {
			scaled.TaskGroups[i].Count = g.Count
		}
	}
	return !earlier.SpecEqual(j) && earlier.SpecEqual(&scaled)
}
