// Package thread runs functions on dedicated OS threads, for changing per-thread kernel state such as namespaces.
package thread
