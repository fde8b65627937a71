// Package values converts user input from job files, container options and the agent configuration to Go types. Any
// package may import it.
//
// Its functions take plain values, as produced by encoding/json and FromHCL: nil, bool, string, numbers (Go numbers,
// json.Number or *big.Float), []any and map[string]any. Strings, numbers and booleans are converted into each other
// where possible, because quotes are often added or lost as values pass through templates, variables and the
// environment.
//
// Errors are sentence fragments that the caller prefixes with the name of the field, as in `must be true or false, not
// "maybe"`.
//
// The package also parses and formats sets of CPU cores in the Linux kernel's list format.
//
// To accept another unit, add it to its Measure in measures.go.
package values
