// Package atomicfile replaces files so that a reader sees either the old content or the new, never a part of it.
package atomicfile
