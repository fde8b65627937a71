// Package errs selects among the errors of independent checks.
package errs
