// Package atomicfile replaces files so that a reader sees either the old content or the new, never a part of it. It
// also rotates the log files of processes that keep them open.
package atomicfile
