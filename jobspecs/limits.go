package jobspecs

import (
	"github.com/hashicorp/hcl/v2"

	"github.com/drover-io/drover/jobspecs/internal/hclfuncs"
)

// Limits of a job file. Each is checked before the work that it limits.
const (
	MaxJob         = 1 << 20  // bytes of a job in JSON, with defaults filled in
	MaxNesting     = 64       // nesting depth of brackets, blocks and templates
	MaxOperators   = 256      // operators, indexes and nested directives of one expression at one level of brackets
	MaxNames       = 1000     // input variables, and separately locals
	MaxDynamic     = 1000     // blocks that one dynamic block generates
	MaxBlocks      = 50_000   // blocks of a job after expansion
	MaxGroups      = 100      // groups of a job
	MaxTasks       = 20       // tasks of a group
	MaxWork        = 16 << 20 // bytes processed while a file is evaluated
	MaxDiagnostics = 100      // errors reported

	MaxSource        = hclfuncs.MaxSource        // bytes of a job file, a variable file, or a file read by a function
	MaxValue         = hclfuncs.MaxValue         // bytes of one evaluated value
	MaxRegexpPattern = hclfuncs.MaxRegexpPattern // bytes of a regular expression
)

const (
	// maxChildren limits the blocks directly inside one block. The limits of their kinds add up to less.
	maxChildren = 2000
	// maxWithTemplates replaces maxChildren in a task.
	maxWithTemplates = 7000
	// maxHints limits the unknown names of a job for which a similar name is searched.
	maxHints = 1000
	// maxPatternCost limits the regular expressions, and their ranges, that are parsed to report exact positions.
	maxPatternCost = 50
)

// abort reports a limit whose excess would make further work on the job expensive.
func (c *collector) abort(at hcl.Range, format string, args ...any) {
	if !c.aborted {
		c.extraErrorf(at, format, args...)
	}
	c.aborted = true
}

// grow counts bytes that the built job will have, and reports whether it can still fit. Inherited text is repeated in
// every task, so a job can be thousands of times larger than its file.
func (c *collector) grow(at hcl.Range, bytes int) bool {
	c.inherited += bytes
	if c.inherited > MaxJob {
		c.abort(at, "the job is larger than %d bytes with all defaults filled in", MaxJob)
	}
	return !c.aborted
}
