// Package termtext prevents untrusted text from controlling a terminal.
//
// Control characters other than newline and tab, and bidirectional control characters, are written as \uXXXX. JSON,
// YAML and HCL strings use the same escape, so output in those formats keeps its meaning. The program's own control
// sequences pass through if they were marked by Control.
package termtext
