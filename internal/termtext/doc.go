// Package termtext keeps text from controlling a terminal.
//
// Control characters other than newline and tab, and the characters that change the direction of text, are written
// as \uXXXX. That is also their spelling in the strings of JSON, YAML and HCL, so such output keeps its meaning. A
// program's own control sequences pass if they were marked by Control.
package termtext
