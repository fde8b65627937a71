// Package failfast finds the faults of a new job version that waiting does not fix.
//
// The scheduler fails a deployment by these rules. Package verdict applies them where no deployment can fail, as to a
// batch job. All functions are pure.
package failfast
