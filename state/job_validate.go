package state

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// Limits for jobs and nodes.
const (
	maxNameBytes      = 128
	maxGroups         = 100
	maxTasks          = 20
	maxCount          = 10_000
	maxPorts          = 100
	maxActions        = 100
	maxEnvBytes       = 128 << 10
	maxMetaBytes      = 16 << 10
	maxRegexpBytes    = 256
	maxNesting        = 64
	minMemoryMB       = 10
	minInterval       = 5 * time.Second
	minReschedule     = 15 * time.Second
	maxAmount         = 1 << 30 // in MHz or MiB; prevents overflow in sums over a node's allocations
	maxAttributes     = 256 << 10
	maxSpreads        = 20
	maxTargets        = 100
	maxCores          = 4096
	maxMHzPerCore     = 100_000
	maxMilliCores     = maxCores * 1000
	maxDevices        = 64  // device kinds per node
	maxDeviceRequests = 20  // device kinds that a task may request
	maxInstances      = 512 // instances per device kind
)

// FieldError is a validation error in one field of a job. Job.Validate joins them.
type FieldError struct {
	Group   string // "" for a field of the job
	Task    string // "" for a field of the job or group
	Field   string // as written in a job file: "resources.memory"
	Problem string
}

// Error returns a message such as `group "web" task "server": resources.memory: must be at least 10 MiB, got 4`.
func (e *FieldError) Error() string {
	var b strings.Builder
	if e.Group != "" {
		fmt.Fprintf(&b, "group %q", truncate(e.Group, maxNameBytes))
	}
	if e.Task != "" {
		fmt.Fprintf(&b, " task %q", truncate(e.Task, maxNameBytes))
	}
	if b.Len() > 0 {
		b.WriteString(": ")
	}
	if e.Field != "" {
		b.WriteString(e.Field + ": ")
	}
	return b.String() + e.Problem
}

// validation collects the field errors of a job, group or task.
type validation struct {
	errs        *[]error
	group, task string
}

func (v validation) errorf(field, format string, args ...any) {
	const maxErrors, maxQuoted = 1000, 1024 // each error repeats the names
	if len(*v.errs) < maxErrors {
		*v.errs = append(*v.errs, &FieldError{
			Group: truncate(v.group, maxQuoted), Task: truncate(v.task, maxQuoted), Field: truncate(field, maxQuoted),
			Problem: fmt.Sprintf(format, args...),
		})
	}
}

func (v validation) name(field, name string) {
	if err := checkName(name); err != nil {
		v.errorf(field, "%v", err)
	}
}

func (v validation) wideName(field, name, forbidden string) {
	if err := checkWideName(name, forbidden); err != nil {
		v.errorf(field, "%v", err)
	}
}

func (v validation) between(field string, n, low, high int, unit string) {
	switch {
	case n < low:
		v.errorf(field, "must be at least %d%s, got %d", low, unit, n)
	case n > high:
		v.errorf(field, "must be at most %d%s, got %d", high, unit, n)
	}
}

func (v validation) atMost(field string, n, limit int) {
	if n > limit {
		v.errorf(field, "must have at most %d entries, got %d", limit, n)
	}
}

// pairs checks the total size, keys and values of a string map such as env or meta.
func (v validation) pairs(field string, m map[string]string, limit int) {
	isKey := func(k string) bool { return k != "" && !strings.ContainsAny(k, "=\x00") }
	size := 0
	var invalid []string
	for k, s := range m {
		size += len(k) + len(s)
		if !isKey(k) || strings.Contains(s, "\x00") {
			invalid = append(invalid, k)
		}
	}
	if size > limit {
		v.errorf(field, "must be at most %d bytes in total, got %d", limit, size)
		return // do not report thousands of keys individually
	}

	slices.Sort(invalid)
	for _, k := range invalid {
		if isKey(k) {
			v.errorf(field+"."+k, "must not contain a NUL byte")
		} else {
			v.errorf(field, "%q is not a valid key", k)
		}
	}
}

// checkName accepts names that are safe in paths, labels and URLs: 1 to 128 characters of a-z A-Z 0-9 - _ . except "."
// and "..".
func checkName(name string) error {
	switch {
	case name == "":
		return errors.New("must not be empty")
	case len(name) > maxNameBytes:
		return fmt.Errorf("must be at most %d bytes, got %d", maxNameBytes, len(name))
	case name == "." || name == "..":
		return fmt.Errorf("must not be %q", name)
	}
	for _, r := range name {
		if r > 0x7f || !nameByte(byte(r)) {
			return fmt.Errorf("must contain only ASCII letters, digits, '-', '_' and '.', got %q", r)
		}
	}
	return nil
}

// checkWideName accepts names of jobs, groups and tasks: up to 128 bytes of printable Unicode, except the characters in
// forbidden. Names that checkName rejects require level 3.
func checkWideName(name, forbidden string) error {
	switch {
	case name == "":
		return errors.New("must not be empty")
	case len(name) > maxNameBytes:
		return fmt.Errorf("must be at most %d bytes, got %d", maxNameBytes, len(name))
	case name == "." || name == "..":
		return fmt.Errorf("must not be %q", name)
	case strings.TrimSpace(name) != name:
		return errors.New("must not start or end with a space")
	}
	for i, r := range name {
		switch {
		case r == ' ' && strings.ContainsRune(forbidden, r):
			return errors.New("must not contain a space")
		case r == utf8.RuneError && !strings.HasPrefix(name[i:], string(utf8.RuneError)):
			return errors.New("must be valid UTF-8")
		case strings.ContainsRune(forbidden, r), !isPrintable(r):
			return fmt.Errorf("must not contain %q", r)
		}
	}
	return nil
}

// Characters that are forbidden in names. Job IDs are used as command-line arguments, and task names as directory
// names.
const (
	forbiddenInJobID     = " "
	forbiddenInGroupName = ""
	forbiddenInDirName   = `/\`
	forbiddenInVolume    = keySlash
	forbiddenInAction    = " \"'"
)

// hasWideNames reports whether a name needs level 3.
func (j *Job) hasWideNames() bool {
	wide := func(name string) bool { return checkName(name) != nil && checkKey(name) == nil }
	return wide(j.ID) || slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool {
		return wide(g.Name) || slices.ContainsFunc(g.Tasks, func(t Task) bool { return wide(t.Name) })
	})
}

func checkTaskName(name string) error {
	if strings.HasPrefix(name, ".") {
		return errors.New("must not start with a dot, because it is used as a directory name")
	}
	return checkWideName(name, forbiddenInDirName)
}

func nameByte(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '-' || c == '_' || c == '.'
}

// checkText accepts short text without control characters.
func checkText(s string) error {
	if len(s) > maxNameBytes {
		return fmt.Errorf("must be at most %d bytes, got %d", maxNameBytes, len(s))
	}
	for _, c := range s {
		if c < ' ' || c == 0x7f {
			return errors.New("must not contain control characters")
		}
	}
	return nil
}

// Validate runs all checks on a job that do not depend on cluster state. The error joins one *FieldError per problem.
func (j *Job) Validate() error { return j.ValidateScaled(nil) }

// ValidateScaled is like Validate for a job that differs from a stored one only in its counts. It allows what the
// stored job already exceeds, which may be older than the limits on expansion. stored may be nil.
func (j *Job) ValidateScaled(stored *Job) error {
	var errs []error
	v := validation{errs: &errs}
	if j.conditionCost() > maxConditionCost { // check this first, because validating them is equally expensive
		v.errorf("constraint", "constraints and affinities are too expensive to evaluate; use fewer or simpler ones")
		return errs[0]
	}
	v.name("namespace", j.Namespace)
	v.wideName("id", j.ID, forbiddenInJobID)
	if err := checkText(j.Name); err != nil {
		v.errorf("name", "%v", err)
	} else if j.Name == "" {
		v.errorf("name", "must not be empty")
	}
	if !knownType(j.Type) {
		v.errorf("type", "must be %q, %q, %q or %q, got %q",
			JobTypeService, JobTypeBatch, JobTypeSystem, JobTypeSysBatch, j.Type)
	}
	if j.Region != "" {
		v.name("region", j.Region)
	}
	v.name("node_pool", j.NodePool)
	v.datacenters(j.Datacenters)
	v.between("priority", j.Priority, 1, 100, "")
	v.constraints(j.Constraints)
	v.affinities(j.Affinities)
	v.spreads(j.Spreads)
	v.pairs("meta", j.Meta, maxMetaBytes)
	v.dependencies(j, j.DependsOn)
	v.keepFor(j)
	v.multiregion(j)
	v.distinctExports(j)
	v.atMost("group", len(j.TaskGroups), maxGroups)
	if len(j.TaskGroups) == 0 {
		v.errorf("group", "at least one is required")
	}
	seen := map[string]bool{}
	for i := range j.TaskGroups[:min(len(j.TaskGroups), maxGroups)] {
		g := &j.TaskGroups[i]
		if seen[g.Name] {
			v.errorf("group", "%q is defined more than once", g.Name)
		}
		seen[g.Name] = true
		v := validation{errs: &errs, group: g.Name}
		v.taskGroup(g)
		v.updates(j.Type, g)
		v.dependencies(j, g.DependsOn)
		v.maxRunDuration(j.Type, g.MaxRunDuration)
		v.maxParallel(j, g)
		v.singleton(j, g)
		v.ordered(j, g)
		v.beforeDeploy(j, g)
		v.updateSnapshots(j, g)
		v.schedule(j, g)
		v.newerImages(j, g)
		v.scaling(j, g)
	}
	if cycle := j.dependencyCycle(func(string) *Job { return nil }, nil); cycle != "" {
		v.errorf("depends_on", "dependency cycle %s; none of these groups could start", cycle)
	}
	v.systemJob(j)
	v.runs(j)
	v.uniqueRoutes(j)
	v.replicaAliases(j)
	v.expansion(j, stored)
	return errors.Join(errs...)
}

// expansion limits the work that is a product of two parts of a job.
func (v validation) expansion(j, stored *Job) {
	allowedVolumes := maxVolumeUses
	if stored != nil {
		allowedVolumes = max(allowedVolumes, stored.volumeCount())
	} else if n := j.metaCost(); n > maxMetaCost {
		v.errorf("meta", "the number of keys times the number of references and templates is %d, the limit is %d; "+
			"use fewer keys, or split the job", n, maxMetaCost)
	} else {
		v.tagCost(j)
	}

	if len(*v.errs) > 0 { // counting volumes relies on the limits of the lists
		return
	}
	if n := j.volumeCount(); n > allowedVolumes {
		v.errorf("volume", "the job uses %d volumes, counting those of each allocation; the limit is %d", n,
			maxVolumeUses)
	}
}

func (v validation) datacenters(dcs []string) {
	if len(dcs) == 0 {
		v.errorf("datacenters", `at least one is required; "*" matches any`)
	}
	v.atMost("datacenters", len(dcs), maxGroups)
	for _, dc := range dcs {
		if err := checkText(dc); err != nil || dc == "" {
			v.errorf("datacenters", "%q is not a valid name", dc)
		} else if _, err := path.Match(dc, ""); err != nil {
			v.errorf("datacenters", "%q is not a valid pattern: %v", dc, err)
		}
	}
}
