// Package fields looks up the JSON fields of Go types and suggests corrections for misspelled names.
package fields
