// Package notice finds the jobs for which an upgrade to Level requires an operator to act or to decide. Its functions
// are pure.
//
// `drover upgrade` prints the notices before it changes anything, from what the API of the previous release serves.
// An operator may run the previous CLI instead, so upgraded servers also report them until the upgrade is finalized.
//
// The notices follow docs/operate/upgrading-steps.md. A release replaces both.
package notice
