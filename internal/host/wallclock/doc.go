// Package wallclock detects steps of the machine's clock, for work that has neither cluster time nor the accepted date.
package wallclock
