// Package periodic starts the runs of periodic jobs that are due.
package periodic
