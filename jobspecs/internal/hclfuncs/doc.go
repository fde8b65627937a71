// Package hclfuncs provides the functions that expressions in a job file can call, and a Meter that limits the work of
// evaluating those expressions.
package hclfuncs
