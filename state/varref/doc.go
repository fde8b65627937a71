// Package varref encodes a template's reference to a variable, or to a prefix, as the single string that requests,
// caches and reports carry. A reference within the job's namespace is the path. Any other is "@namespace//path", which
// is not a valid path, so a server that does not know the format returns no variable for it.
package varref
