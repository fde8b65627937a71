// Package sources parses artifact sources in the syntax of Nomad job files: a URL with an optional prefix such as
// git::, an optional //subdirectory, and options in a map or in the query string. It does not fetch anything.
package sources
