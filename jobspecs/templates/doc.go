// Package templates renders task templates, using Go's text/template with the consul-template functions that Nomad
// provides.
//
// The package defines the functions, the limits on rendering, and the errors for unsupported functions. It knows
// nothing about tasks or nodes: all external data comes through a Read function. Any package may import it; it is used
// both to validate job files and to render templates on nodes.
//
// Template.Render guards against common mistakes (see limits.go), but Go cannot limit the memory or stack of a
// goroutine, or interrupt a function. Only a Pool, which renders in child processes, is safe for untrusted templates.
//
// Functions return values with the fields, order and defaults that they have in Nomad. Check and Requirements follow
// those types through a template without rendering it (analyze.go); add a new type to resultType.
//
// To support a function that reads new data, remove it from unsupported.go, document its read at Read, and implement
// that in package runtime. Everything that a template reads is part of Rendered.Digest, so that changes are detected.
package templates
