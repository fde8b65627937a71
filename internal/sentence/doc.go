// Package sentence turns messages, which start in lowercase like Go errors, into sentences, and formats durations.
package sentence
