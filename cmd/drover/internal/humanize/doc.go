// Package humanize formats IDs, times, sizes, lists and other values for human-readable output.
package humanize
