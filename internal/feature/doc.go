// Package feature lists what each feature level adds. Level 1 is the first release, and state.MaxLevel the newest.
//
// A constant is the first level that has a feature, and never changes once released. The comment on each group lists
// the additions that have no constant, with their files in package state.
package feature
