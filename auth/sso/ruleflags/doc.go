// Package ruleflags writes a rule of single sign-on as the flags of a command, for the CLI's output and for the advice
// in the servers' errors.
package ruleflags
