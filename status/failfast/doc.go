// Package failfast finds the faults of a new job version that waiting does not fix.
//
// The leader applies these rules to groups with update.fail_fast. A command with --fail-fast applies them where the
// leader does not, as to a batch job. All functions are pure.
package failfast
