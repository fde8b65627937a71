// Package prereq determines what a set of jobs needs that a cluster lacks, and how an operator provides it. It is the
// source of the checklist of `drover apply --dry-run`. All functions are pure.
package prereq
