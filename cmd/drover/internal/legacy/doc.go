// Package legacy derives verdicts for older servers, which send none.
//
// It collects from their responses what a newer server reads from its snapshot, and applies the same rules, which are
// in internal/health/verdict. Nothing here runs against a server that has verdicts, so the package can be deleted once
// the CLI no longer supports the others.
package legacy
