// Package varusers finds the jobs that use a variable, and what a change to the variable does to their tasks.
package varusers
