package jobspecs

import "github.com/drover-io/drover/jobspecs/internal/hclfuncs"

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
	MaxYAMLAliases   = hclfuncs.MaxYAMLAliases   // aliases in a document passed to yamldecode
	MaxBcryptCost    = hclfuncs.MaxBcryptCost    // cost passed to bcrypt
	MaxRegexpPattern = hclfuncs.MaxRegexpPattern // bytes of a regular expression
	MaxFormatWidth   = hclfuncs.MaxFormatWidth   // width or precision of a format verb
)
