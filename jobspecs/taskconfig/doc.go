// Package taskconfig decodes and validates the config block of a container task, and checks it against the policy of
// a node. One table of options drives the decoder and generates docs/reference/container-options.md.
package taskconfig
